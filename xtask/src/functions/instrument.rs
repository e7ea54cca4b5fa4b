//! The functions of `model/`, and the copy of the workspace in which each leaves a mark.
//!
//! Tests and the implementations of `Debug` and `Display` are left out. Constant functions and
//! those that macros generate cannot be marked.

use crate::mutate::copy::{read, tracked, write};
use crate::mutate::places::{Edits, Point, Source};
use std::collections::BTreeSet;
use std::path::Path;
use syn::spanned::Spanned;
use syn::visit::{self, Visit};
use syn::{Block, Signature, Type};
use xxhash_rust::xxh3::xxh3_64;

const MARKS: &str = include_str!("marks.rs");

/// A function. Its [`what`](Point::what) is the item around it, such as `impl Rows for Committed`,
/// or `mod` if there is none.
pub type Function = Point;

/// Returns the name of a function's mark, which stays the same when other code changes.
pub fn mark(Function { file, function, what, .. }: &Function) -> String {
    name(file, function, what)
}

fn name(file: &str, function: &str, item: &str) -> String {
    format!("{:016x}", xxh3_64(format!("{file} {function} {item}").as_bytes()))
}

/// Returns whether the functions of a file are marked.
pub fn is_marked(file: &str) -> bool {
    ["model/src/", "model/store/src/"].iter().any(|folder| file.starts_with(folder))
        && file.ends_with(".rs")
        && !file.ends_with("/tests.rs")
}

/// Copies the workspace at `root` to `source`, with marks. Returns the marked functions.
pub fn copy(root: &Path, source: &Path) -> Result<Vec<Function>, String> {
    let mut all = Vec::new();
    for file in tracked(root)? {
        if !is_marked(&file) {
            let bytes = std::fs::read(root.join(&file)).map_err(|why| format!("{file}: {why}"))?;
            write(&source.join(file), &bytes)?;
            continue;
        }
        let (text, functions) = marked(&file, &read(root, &file)?)?;
        let text = match file.as_str() {
            "model/store/src/lib.rs" => format!("#![allow(warnings)] {text}pub mod marks;\n"),
            "model/src/lib.rs" => format!("#![allow(warnings)] {text}use store::marks;\n"),
            _ => text,
        };
        write(&source.join(file), text.as_bytes())?;
        all.extend(functions);
    }
    write(&source.join("model/store/src/marks.rs"), MARKS.as_bytes())?;
    Ok(all)
}

/// Returns the text of a file with marks, and its functions.
pub fn marked(path: &str, text: &str) -> Result<(String, Vec<Function>), String> {
    let none = &BTreeSet::new();
    let source = Source { path, text, broken: none, single: none, hooks: none };
    let mut finder = Finder { source, edits: Edits::new(1), item: "mod".to_string() };
    finder.visit_file(&syn::parse_file(text).map_err(|why| format!("{path}: {why}"))?);
    let mut marks = BTreeSet::new();
    if let Some(twin) = finder.edits.points.iter().find(|it| !marks.insert(mark(it))) {
        let Function { line, function, what, .. } = twin;
        return Err(format!("{path}:{line}: `{function}: {what}` names two functions: rename one"));
    }
    Ok((finder.edits.applied(text).0, finder.edits.points))
}

struct Finder<'a> {
    source: Source<'a>,
    edits: Edits,
    /// The item that is being visited.
    item: String,
}

impl Finder<'_> {
    fn function(&mut self, signature: &Signature, body: &Block) {
        let function = signature.ident.to_string();
        if signature.constness.is_none() {
            let name = name(self.source.path, &function, &self.item);
            let flag = "std::sync::atomic::AtomicBool";
            let flag = format!("static IS_MARKED: {flag} = {flag}::new(false);");
            let enter = format!("{{ {{ {flag} crate::marks::enter(&IS_MARKED, {name:?}); }} ");
            let around = |_| (enter, " }".to_string());
            self.edits.add(&self.source, (body.span(), &function), self.item.clone(), around);
        }
        self.within(format!("fn {function}"), |it| it.visit_block(body));
    }

    fn within(&mut self, item: String, visit: impl FnOnce(&mut Self)) {
        let outer = std::mem::replace(&mut self.item, item);
        visit(self);
        self.item = outer;
    }
}

impl<'ast> Visit<'ast> for Finder<'_> {
    fn visit_item_fn(&mut self, function: &'ast syn::ItemFn) {
        self.function(&function.sig, &function.block);
    }

    fn visit_impl_item_fn(&mut self, function: &'ast syn::ImplItemFn) {
        self.function(&function.sig, &function.block);
    }

    fn visit_trait_item_fn(&mut self, function: &'ast syn::TraitItemFn) {
        if let Some(body) = &function.default {
            self.function(&function.sig, body);
        }
    }

    fn visit_item_trait(&mut self, item: &'ast syn::ItemTrait) {
        self.within(format!("trait {}", item.ident), |it| visit::visit_item_trait(it, item));
    }

    fn visit_item_impl(&mut self, item: &'ast syn::ItemImpl) {
        let of = match &*item.self_ty {
            Type::Path(of) => {
                Vec::from_iter(of.path.segments.iter().map(|it| it.ident.to_string())).join("::")
            }
            other => self.source.shown(other.span()),
        };
        let name = match item.trait_.as_ref().and_then(|(path, _)| path.segments.last()) {
            Some(last) if last.ident == "Debug" || last.ident == "Display" => return,
            Some(last) => format!("impl {} for {of}", self.source.shown(last.span())),
            None => format!("impl {of}"),
        };
        self.within(name, |it| visit::visit_item_impl(it, item));
    }

    fn visit_item_mod(&mut self, item: &'ast syn::ItemMod) {
        if !item.attrs.iter().any(|attribute| attribute.path().is_ident("cfg")) {
            self.within(format!("mod {}", item.ident), |it| visit::visit_item_mod(it, item));
        }
    }
}
