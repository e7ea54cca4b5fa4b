//! Reads the sorts, fields and functions of a specification and its proof.

use quote::ToTokens;
use syn::visit::Visit;
use syn::{Attribute, Expr, FnArg, GenericArgument, ImplItem, Item, Lit, Pat, PathArguments, Type};

pub type Result<T> = std::result::Result<T, String>;

/// The method names of the `Logic` trait, which a specification's `State` must not shadow.
const RESERVED: [&str; 7] = ["all", "any", "each", "has_rule", "need", "rule", "scope"];

#[derive(Default)]
pub struct Source {
    /// Each sort's name, and whether it is ordered.
    pub sorts: Vec<(String, bool)>,
    pub fields: Vec<Field>,
    pub functions: Vec<Function>,
}

pub struct Field {
    pub name: String,
    pub role: Role,
    pub keys: Vec<String>,
    pub sort: String,
    pub comment: String,
}

/// The type alias that wraps a field's type, and determines who may access the field. The `logic`
/// module explains each alias.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Role {
    Given,
    Arbitrary,
    Local,
    Sent,
    Payload,
    Clock,
    Ghost,
    Auxiliary,
}

pub struct Function {
    pub name: String,
    pub kind: Kind,
    pub in_proof: bool,
    pub comment: String,
    /// Each parameter's name and sort.
    pub params: Vec<(String, String)>,
    pub body: syn::Block,
}

/// The kind of a function, as given by the doc heading of its `impl` block, such as `# Steps`.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Kind {
    Claim,
    Step,
    Axiom,
    Invariant,
    Situation,
    Definition,
}

impl Source {
    pub fn parse(specification: &str, proof: &str) -> Result<Source> {
        let mut source = Source { sorts: vec![("Bool".into(), false)], ..Source::default() };
        for (code, in_proof) in [(specification, false), (proof, true)] {
            let file = syn::parse_file(code).map_err(|error| error.to_string())?;
            let mut attributes = Attributes(Ok(()));
            attributes.visit_file(&file);
            attributes.0?;
            for item in &file.items {
                source.add_item(item, in_proof)?;
            }
        }
        Ok(source)
    }

    fn add_item(&mut self, item: &Item, in_proof: bool) -> Result<()> {
        match item {
            Item::Use(it) if ["crate :: logic :: *", "super :: *"].contains(&&*text(&it.tree)) => {}
            Item::Mod(it) if it.ident == "proof" && it.content.is_none() => {}
            Item::Const(it) if it.ident == "HINTS" => {}
            Item::Macro(it) if it.mac.path.is_ident("include") && in_proof => {}
            Item::Macro(it) if it.mac.path.is_ident("sorts") => {
                let sorts = syn::parse_str::<syn::FieldsNamed>(&format!("{{{}}}", it.mac.tokens));
                for sort in sorts.map_err(|error| error.to_string())?.named {
                    self.sorts.push((text(&sort.ident), text(&sort.ty) == "Ord"));
                }
            }
            Item::Struct(it) if it.ident == "State" => {
                for field in it.fields.iter().filter(|field| text(&field.ident) != "scope") {
                    self.fields.push(Field::parse(field)?);
                }
            }
            Item::Impl(it) if it.trait_.is_none() => self.add_functions(it, in_proof)?,
            _ => return unsupported(item),
        }
        Ok(())
    }

    fn add_functions(&mut self, block: &syn::ItemImpl, in_proof: bool) -> Result<()> {
        let kind = match (comment(&block.attrs).lines().next().unwrap_or("").trim(), in_proof) {
            ("# Claims", false) => Kind::Claim,
            ("# Axioms", false) => Kind::Axiom,
            (heading, false) if heading.starts_with("# Steps") => Kind::Step,
            ("# Invariants", true) => Kind::Invariant,
            ("# Situations", true) => Kind::Situation,
            ("# Definitions", _) => Kind::Definition,
            (heading, _) => return Err(format!("`{heading}` is no heading for an `impl` here")),
        };
        for item in &block.items {
            let ImplItem::Fn(function) = item else { return unsupported(item) };
            let name = function.sig.ident.to_string();
            if RESERVED.contains(&name.as_str()) {
                return Err(format!("`{name}` hides a method of `Logic`: rename it"));
            }
            if kind != Kind::Step && text(&function.sig.output) == "-> Step" {
                return Err(format!("`{name}` would not be proved: move it under `# Steps`"));
            }
            let mut params = Vec::new();
            for input in &function.sig.inputs {
                if let FnArg::Typed(typed) = input {
                    params.push((variable(&typed.pat)?, sort(&typed.ty)));
                }
            }
            let (comment, body) = (comment(&function.attrs), function.block.clone());
            self.functions.push(Function { name, kind, in_proof, comment, params, body });
        }
        Ok(())
    }
}

impl Field {
    fn parse(field: &syn::Field) -> Result<Field> {
        use Role::*;
        let (alias, inner) = generic(&field.ty);
        let roles = [Given, Arbitrary, Local, Sent, Payload, Clock, Ghost, Auxiliary];
        let role = roles.into_iter().find(|role| format!("{role:?}") == alias);
        let (Some(role), [inner]) = (role, &inner[..]) else { return unsupported(&field.ty) };
        let (keys, value) = match generic(inner).1[..] {
            [Type::Tuple(keys), value] => (keys.elems.iter().map(sort).collect(), value),
            [key, value] => (vec![sort(key)], value),
            _ => (Vec::new(), *inner),
        };
        let comment = comment(&field.attrs);
        Ok(Field { name: text(&field.ident), role, keys, sort: sort(value), comment })
    }

    pub fn symbol(&self) -> String {
        format!("{}.{}", self.name, self.sort)
    }

    pub fn is_constant(&self) -> bool {
        matches!(self.role, Role::Given | Role::Arbitrary)
    }
}

/// A visitor that rejects attributes such as `cfg`, which could make the compiled code differ from
/// the translated code.
struct Attributes(Result<()>);

impl Visit<'_> for Attributes {
    fn visit_attribute(&mut self, attribute: &Attribute) {
        if !["doc", "derive"].contains(&text(attribute.path()).as_str()) {
            self.0 = unsupported(attribute);
        }
    }
}

pub fn text(code: &dyn ToTokens) -> String {
    code.to_token_stream().to_string()
}

pub fn unsupported<T>(code: &dyn ToTokens) -> Result<T> {
    Err(format!("`{}` is outside the subset that the module `logic` describes", text(code)))
}

pub fn variable(pattern: &Pat) -> Result<String> {
    match pattern {
        Pat::Ident(it) if it.ident == text(pattern) => Ok(text(pattern)),
        _ => unsupported(pattern),
    }
}

pub fn sort(of: &Type) -> String {
    if text(of) == "bool" { "Bool".into() } else { text(of) }
}

pub fn string(expr: &Expr) -> Result<String> {
    match expr {
        Expr::Lit(syn::ExprLit { lit: Lit::Str(it), .. }) => Ok(it.value()),
        _ => unsupported(expr),
    }
}

fn comment(attributes: &[Attribute]) -> String {
    let line = |it: &Attribute| string(&it.meta.require_name_value().ok()?.value).ok();
    attributes.iter().filter_map(line).collect::<Vec<_>>().join("\n")
}

/// Splits `Name<A, B>` into its name and its arguments.
fn generic(of: &Type) -> (String, Vec<&Type>) {
    let Type::Path(path) = of else { return Default::default() };
    let (first, mut types) = (&path.path.segments[0], Vec::new());
    if let PathArguments::AngleBracketed(arguments) = &first.arguments {
        for argument in &arguments.args {
            if let GenericArgument::Type(it) = argument {
                types.push(it);
            }
        }
    }
    (first.ident.to_string(), types)
}
