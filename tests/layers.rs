//! Which way the arrows point: what each crate may depend on, what the protocols may name, and that
//! no two modules know each other.
//!
//! The first two are read from `cargo tree`, so they hold whatever the code looks like. The others
//! are read from the code's tokens, in which no comment and no spelling of a `use` can hide a path.

use proc_macro2::{Delimiter, TokenStream, TokenTree};
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// What does IO, or keeps time, or draws random numbers, and is not reached by protocols.
const OUTSIDE: [&str; 15] = [
    "bincode",
    "fastrand",
    "getrandom",
    "heed",
    "lmdb-master-sys",
    "lmdb-sys",
    "mio",
    "nix",
    "quinn-udp",
    "redis-protocol",
    "rustix",
    "socket2",
    "tokio",
    "toml",
    "clap",
];

/// What belongs to a Chainring process, and not to a runtime of any actor.
const ABOVE_THE_RUNTIME: [&str; 9] = [
    "clap",
    "futures-util",
    "redis",
    "redis-protocol",
    "serde_json",
    "sd-notify",
    "tokio",
    "toml",
    "toml_edit",
];

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

/// The crates that cargo would build for a package with edges of these kinds, or those next to it
/// alone.
fn tree(package: &str, edges: &str, depth: Option<&str>) -> BTreeSet<String> {
    tree_with(package, edges, depth, &[])
}

/// The same, with further options of `cargo tree`.
fn tree_with(package: &str, edges: &str, depth: Option<&str>, more: &[&str]) -> BTreeSet<String> {
    let mut options = vec!["--package", package, "--edges", edges];
    options.extend(more);
    if let Some(depth) = depth {
        options.extend(["--depth", depth]);
    }
    let lines = cargo_tree(&options);
    let names = lines.iter().filter_map(|line| line.split(' ').next());
    names.filter(|name| *name != package).map(str::to_string).collect()
}

/// The packages that `cargo tree` prints with these options, one line each.
fn cargo_tree(options: &[&str]) -> BTreeSet<String> {
    let mut cargo = Command::new(env!("CARGO"));
    cargo.current_dir(root()).args(["tree", "--offline", "--prefix", "none"]).args(options);
    let output = cargo.output().expect("cargo runs");
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "cargo tree {options:?}: {errors}");
    let text = String::from_utf8(output.stdout).expect("names of crates are text");
    let lines = text.lines().filter(|line| !line.is_empty());
    lines.map(|line| line.trim_end_matches(" (*)").to_string()).collect()
}

fn of(names: &[&str]) -> BTreeSet<String> {
    names.iter().map(|name| name.to_string()).collect()
}

/// The crates of this workspace among these.
fn ours(names: &BTreeSet<String>) -> BTreeSet<String> {
    names.iter().filter(|name| name.starts_with("chainring")).cloned().collect()
}

#[test]
fn the_runtime_knows_no_protocol_and_no_client() {
    // Dev-dependencies count too, so that the runtime's tests build without the protocols.
    let all = tree("chainring-runtime", "normal,build,dev", None);
    assert_eq!(ours(&all), of(&["chainring-store"]));
    let all = tree("chainring-runtime", "normal,build", None);
    let too_high: Vec<_> = ABOVE_THE_RUNTIME.iter().filter(|name| all.contains(**name)).collect();
    // stateright has serde_json for its Explorer; the runtime itself does not name it.
    assert_eq!(too_high, [&"serde_json"], "reached by chainring-runtime");
    let direct = tree("chainring-runtime", "normal", Some("1"));
    assert!(!direct.contains("serde_json"), "{direct:?}");
}

#[test]
fn protocols_reach_no_network_disk_or_clock_of_ours() {
    assert_eq!(tree("chainring-store", "normal,build", None), of(&[]));
    let direct = tree("chainring-model", "normal,build", Some("1"));
    assert_eq!(direct, of(&["chainring-store", "serde", "stateright"]));
    let all = tree("chainring-model", "normal", None);
    // getrandom is what stateright's own random numbers come from; see below for what may name it.
    let reached: Vec<_> = OUTSIDE.iter().filter(|name| all.contains(**name)).collect();
    assert!(
        reached.iter().all(|name| **name == "getrandom"),
        "chainring-model reaches {reached:?}"
    );
}

#[test]
fn proofs_and_protocols_stand_below_the_process() {
    assert_eq!(
        ours(&tree("chainring-proofs", "normal", None)),
        of(&["chainring-commands", "chainring-model", "chainring-spec", "chainring-store"])
    );
    assert_eq!(ours(&tree("chainring-client", "normal", None)), of(&[]));
}

#[test]
fn a_node_without_the_lab_needs_neither_the_checker_nor_charts() {
    let with = tree("chainring", "normal,build", None);
    let without = tree_with("chainring", "normal,build", None, &["--no-default-features"]);
    // tiny_http is not among these, because stateright always has it.
    for name in ["chainring-proofs", "hdrhistogram", "plotters"] {
        assert!(with.contains(name) && !without.contains(name), "{name}");
    }
}

/// Otherwise `cargo run`, `cargo test --workspace` and `cargo test -p` compile a library each.
#[test]
fn each_package_builds_with_the_features_of_the_workspace() {
    let with_features = |selection: &[&str]| cargo_tree(&[selection, &["-f", "{p} {f}"]].concat());
    let workspace = with_features(&["--workspace"]);
    let name = |line: &str| line.split(' ').next().expect("a name").to_string();
    let assert_agrees = |selection: &[&str], remedy: &str| {
        let selected = with_features(selection);
        let Some(line) = selected.difference(&workspace).next() else { return };
        let wanted = Vec::from_iter(workspace.iter().filter(|it| name(it) == name(line)));
        panic!("{selection:?} builds `{line}`, and the workspace {wanted:?}: {remedy}");
    };
    let program = ["--package", "chainring", "--edges", "no-dev"];
    assert_agrees(&program, "a dev-dependency must add no feature to what the program has");
    for member in cargo_tree(&["--workspace", "--depth", "0"]) {
        assert_agrees(&["--package", &name(&member)], "add it to xtask/features/Cargo.toml");
    }
}

#[test]
fn dist_optimizes_every_package_that_release_does_not() {
    let manifest = fs::read_to_string(root().join("Cargo.toml")).expect("the manifest");
    let manifest: toml::Table = manifest.parse().expect("it is TOML");
    let overrides = |profile| manifest["profile"][profile]["package"].as_table().expect("a table");
    for package in overrides("release").keys() {
        let level = overrides("dist").get(package).and_then(|it| it["opt-level"].as_integer());
        assert_eq!(level, Some(3), "{package}");
    }
}

/// Of the standard library, what is the same at each run and touches nothing outside.
const PURE: [&str; 25] = [
    "std::borrow",
    "std::cell",
    "std::cmp",
    "std::collections::BTreeMap",
    "std::collections::BTreeSet",
    "std::collections::VecDeque",
    "std::collections::btree_map",
    "std::collections::btree_set",
    "std::collections::hash_map::DefaultHasher",
    "std::convert",
    "std::error",
    "std::fmt",
    "std::hash",
    "std::iter",
    "std::marker",
    "std::mem",
    "std::num",
    "std::ops",
    "std::panic::RefUnwindSafe",
    "std::rc",
    "std::slice",
    "std::str",
    "std::sync::Arc",
    "std::vec",
    "std::time::Duration",
];

/// Names that do what protocols may not, from wherever they come.
const IMPURE: [&str; 19] = [
    "Explorer",
    "HashMap",
    "HashSet",
    "Instant",
    "RandomState",
    "SystemTime",
    "TcpStream",
    "UdpSocket",
    "dbg",
    "env",
    "eprint",
    "eprintln",
    "extern",
    "include_bytes",
    "include_str",
    "print",
    "println",
    "spawn",
    "thread_local",
];

#[test]
fn protocols_name_no_io_clock_thread_or_random_number() {
    for folder in ["model/src", "model/store/src"] {
        for file in files(&root().join(folder)) {
            let tokens = tokens(&file);
            let mut paths = Vec::new();
            collect_paths(
                tokens.clone(),
                &["std", "core", "alloc", "rand", "getrandom"],
                &mut paths,
            );
            for path in paths {
                let is_pure = PURE.iter().any(|pure| {
                    path == *pure || path.strip_prefix(pure).is_some_and(|on| on.starts_with("::"))
                });
                assert!(is_pure, "{} names {path}", file.display());
            }
            let mut named = names(tokens);
            if file.ends_with("src/sources.rs") {
                named.remove("include_str"); // it holds the handlers' text, and has no function
            }
            let impure: Vec<_> = IMPURE.iter().filter(|name| named.contains(**name)).collect();
            assert!(impure.is_empty(), "{} names {impure:?}", file.display());
        }
    }
}

#[test]
fn commands_know_no_protocol_socket_or_clock() {
    assert_eq!(ours(&tree("chainring-commands", "normal,build", None)), of(&[]));
    let outside = ["std::env", "std::fs", "std::net", "std::process", "std::thread"];
    // The first stops a script that takes too much CPU time; the second times a test.
    let with_a_clock = ["stopwatch.rs", "glob.rs"];
    for file in files(&root().join("commands/src")) {
        let tokens = tokens(&file);
        let mut paths = Vec::new();
        collect_paths(tokens.clone(), &["std", "rustix"], &mut paths);
        let may_time = with_a_clock.iter().any(|name| file.ends_with(name));
        for path in paths {
            let is_clock = path.starts_with("rustix")
                || path.starts_with("std::time") && !path.starts_with("std::time::Duration");
            let is_outside = outside.iter().any(|module| path.starts_with(module));
            assert!(!is_outside && (may_time || !is_clock), "{} names {path}", file.display());
        }
        // The order of a hash table's elements differs from run to run.
        let named = names(tokens);
        assert!(!named.contains("HashMap") && !named.contains("HashSet"), "{}", file.display());
    }
}

/// The items that `model/src/compat/` defines.
const ADAPTERS: [&str; 33] = [
    "ChainActor",
    "ChainNode",
    "ChainShaping",
    "ChainState",
    "Grouping",
    "GroupingNode",
    "GroupingState",
    "ReplicaState",
    "RingActor",
    "RingNode",
    "RingShaping",
    "RingState",
    "Shaping",
    "Timekeeper",
    "MemoryRule",
    "chainring_model::Rule",
    "chainring_model::busy::Policy",
    "chainring_model::busy::Rule",
    "chainring_model::clocks::Rule",
    "chainring_model::fatal::Rule",
    "chainring_model::front::rules",
    "chainring_model::ring::group::Rule",
    "chainring_model::shaping::Rule",
    "chainring_proofs::catalogue",
    "chainring_model::chain::GatewayState",
    "chainring_model::chain::Msg",
    "chainring_model::chain::encoding::Message",
    "chainring_model::grouping",
    "chainring_model::ring::GatewayState",
    "chainring_model::ring::Msg",
    "chainring_model::ring::NodeState",
    "chainring_model::ring::encoding::Message",
    "chainring_model::ring::promises",
];

/// Returns code without its `pub use` items, which keep the adapters at their released paths.
fn without_exports(tokens: TokenStream) -> TokenStream {
    let tokens = Vec::from_iter(tokens);
    let is_export = |item: &&[TokenTree]| {
        item.windows(2).any(|pair| pair[0].to_string() == "pub" && pair[1].to_string() == "use")
    };
    let items = tokens.split_inclusive(|token| token.to_string() == ";");
    items.filter(|item| !is_export(item)).flatten().cloned().collect()
}

#[test]
fn no_node_and_no_built_in_model_uses_an_adapter() {
    let mut users = BTreeSet::new();
    for folder in ["model/src", "proofs/src", "server/src", "src"] {
        for file in files(&root().join(folder)).iter().filter(|it| !it.ends_with("tests.rs")) {
            let tokens = without_exports(without_tests(tokens(file)));
            let mut paths = Vec::new();
            collect_paths(tokens.clone(), &["chainring_model", "chainring_proofs"], &mut paths);
            paths.extend(names(tokens));
            let is_adapter = |path: &String| {
                ADAPTERS.iter().any(|it| path == it || path.starts_with(&format!("{it}::")))
            };
            if paths.iter().any(is_adapter) {
                users.insert(file.strip_prefix(root()).unwrap().display().to_string());
            }
        }
    }
    assert!(users.contains("server/src/node/trace/compat.rs"), "the test finds no use at all");
    users.retain(|file| !file.contains("/compat"));
    assert!(users.is_empty(), "use the types that the adapters convert to in {users:?}");
}

/// A macro of `tracing` would take `chainring_server` as its target, which users' filters miss.
#[test]
fn the_server_logs_through_its_own_macros() {
    for file in files(&root().join("server/src")).iter().filter(|it| !it.ends_with("log.rs")) {
        let mut paths = Vec::new();
        collect_paths(tokens(file), &["tracing"], &mut paths);
        paths.retain(|path| !path.starts_with("tracing::field"));
        assert!(paths.is_empty(), "{} names {paths:?}: see server/src/log.rs", file.display());
    }
}

#[test]
fn no_spelling_of_a_use_hides_what_it_names() {
    let paths = |code: &str| {
        let mut paths = Vec::new();
        collect_paths(code.parse().expect("it is Rust"), &["std"], &mut paths);
        paths
    };
    let both = ["std::fs", "std::net::UdpSocket"];
    assert_eq!(paths("use std::{fs, net::UdpSocket};"), both);
    assert_eq!(paths("use ::std::{fs as f, net::{UdpSocket}};"), both);
    assert_eq!(
        paths("fn f() { let _ = std::fs::read(\"std::net\"); } // std::io"),
        ["std::fs::read"]
    );
    assert_eq!(paths("use std as s;"), ["std"]);
    assert_eq!(paths("use std::{self as s};"), ["std::self"]);
    assert_eq!(paths("use std::*; /* std::io */"), ["std::*"]);
    assert_eq!(paths("format!(\"{}\", std::env::args().count())"), ["std::env::args"]);
}

/// Fails unless the modules in `parent` are those of `layers`, which are listed lowest first, and
/// each imports from lower layers only. `*` stands for all that are not listed.
fn assert_layered(folder: &str, parent: &[&str], layers: &[&[&str]]) {
    let (modules, arrows) = arrows(&root().join(folder), &["main", "no_lab", "compat"]);
    let child = |path: &Module| {
        let is_inside = path.iter().zip(parent).all(|(name, wanted)| name == wanted);
        path.get(parent.len()).filter(|_| is_inside).cloned()
    };
    let listed = |name: &str| layers.iter().position(|layer| layer.contains(&name));
    let layer = |name: &str| {
        listed(name).or_else(|| listed("*")).unwrap_or_else(|| panic!("give `{name}` a layer"))
    };
    let children: BTreeSet<_> = modules.iter().filter_map(child).collect();
    for name in layers.iter().copied().flatten().filter(|name| **name != "*") {
        assert!(children.contains(*name), "there is no module `{name}` in {parent:?}");
    }
    for (from, to) in arrows {
        let (Some(upper), Some(lower)) = (child(&from), child(&to)) else { continue };
        let (above, below) = (layer(&upper), layer(&lower));
        // `no_two_modules_know_each_other` keeps cycles out of `*`.
        let are_unlisted = listed(&upper).is_none() && listed(&lower).is_none();
        assert!(
            upper == lower || above > below || are_unlisted,
            "{} imports {}, which is not below it",
            from.join("::"),
            to.join("::")
        );
    }
}

#[test]
fn the_library_and_the_program_import_downward_only() {
    let lowest = ["address", "files", "mutex", "tasks"];
    let base = ["resp", "status", "tell"];
    assert_layered("src", &[], &[&["cli"], &["lab"]]);
    assert_layered(
        "server/src",
        &[],
        &[&lowest, &base, &["config"], &["members"], &["local", "node"], &["internal"]],
    );
}

#[test]
fn the_parts_of_a_node_import_downward_only() {
    assert_layered(
        "server/src",
        &["node"],
        &[
            &["rivals"],
            &["activity", "level", "past", "protocol", "shard", "time", "topics"],
            &["round_trips"],
            &["session", "shaper"],
            &["observe"],
            &["inputs", "members"],
            &["context"],
            &["peers"],
            &["health", "orders"],
            &["chain", "ring"],
            &["stores", "trace", "service"],
            &["*"],
        ],
    );
}

#[test]
fn commands_share_only_what_is_common_the_status_and_the_coordinators() {
    let commands = [
        "chains", "cluster", "export", "forget", "join", "keygen", "node", "passwd", "plan",
        "recover", "replace", "reform", "relocate", "shell", "upkeep",
    ];
    // `import --from` runs an export.
    assert_layered(
        "src",
        &["cli"],
        &[&["common"], &["status"], &["coordinators"], &["leave"], &commands, &["import"]],
    );
}

#[test]
fn no_two_modules_know_each_other() {
    let mut found = Vec::new();
    for (folder, without) in [
        // `compat` only has earlier names and adapters of what the others define.
        ("model/src", &["compat"][..]),
        ("model/store/src", &[]),
        ("commands/src", &["testing"]),
        ("proofs/src", &["compat"]),
        ("runtime/src", &["compat"]),
        ("server/src", &["compat"]),
        ("src", &["main", "no_lab"]),
    ] {
        let (_, arrows) = arrows(&root().join(folder), without);
        found.extend(circles(&arrows).into_iter().map(|circle| format!("{folder}: {circle}")));
    }
    assert!(found.is_empty(), "{found:#?}");
}

/// Several modules add methods to `Context`. Calling one needs no import, but is a dependency.
#[test]
fn methods_of_a_commands_context_hide_no_circle() {
    let folder = root().join("commands/src");
    let (files, (_, mut arrows)) =
        (module_files(&folder, &["testing"]), arrows(&folder, &["testing"]));
    let mut homes = BTreeMap::new();
    for (module, file) in &files {
        homes.extend(methods(file, "Context").into_iter().map(|method| (method, module)));
    }
    assert_eq!(*homes["find"], ["keyspace"]);
    for (module, file) in &files {
        let code = without_tests(tokens(file)).to_string();
        let has_methods = homes.values().any(|home| *home == module);
        for (method, home) in &homes {
            let calls = |receiver| code.contains(&format!("{receiver} . {method} ("));
            if calls("context") || has_methods && calls("self") {
                arrows.insert((module.clone(), home.to_vec()));
            }
        }
    }
    assert!(arrows.contains(&(vec!["strings".into()], vec!["keyspace".into()])));
    assert_eq!(circles(&arrows), [""; 0]);
}

/// Lists the methods that a file gives to a type.
fn methods(file: &Path, of_type: &str) -> Vec<String> {
    let mut found = Vec::new();
    for item in syn::parse2::<syn::File>(tokens(file)).expect("it is Rust").items {
        if let syn::Item::Impl(block) = item
            && let syn::Type::Path(name) = &*block.self_ty
            && name.path.segments.last().is_some_and(|last| last.ident == of_type)
        {
            found.extend(block.items.iter().filter_map(|item| match item {
                syn::ImplItem::Fn(method) => Some(method.sig.ident.to_string()),
                _ => None,
            }));
        }
    }
    found
}

/// A module, as the names of its path from the crate.
type Module = Vec<String>;

/// Finds the file of each module of a crate, tests left out.
fn module_files(folder: &Path, without: &[&str]) -> BTreeMap<Module, PathBuf> {
    let of_file = |file: &Path| {
        let path = file.strip_prefix(folder).expect("a file in it").with_extension("");
        let names = path.iter().map(|name| name.to_string_lossy().into_owned());
        names.filter(|name| name != "lib" && name != "mod").collect::<Module>()
    };
    let files = files(folder).into_iter().map(|file| (of_file(&file), file));
    let is_meant = |path: &Module| {
        path.first().is_none_or(|room| !without.contains(&&**room))
            && path.iter().all(|name| name != "tests")
    };
    files.filter(|(path, _)| is_meant(path)).collect()
}

/// The modules of a crate, and which of them names which other, tests left out.
fn arrows(folder: &Path, without: &[&str]) -> (BTreeSet<Module>, BTreeSet<(Module, Module)>) {
    let files = module_files(folder, without);
    let modules: BTreeSet<_> = files.keys().cloned().collect();
    let mut arrows = BTreeSet::new();
    for (module, file) in &files {
        let mut paths = Vec::new();
        let code = without_tests(tokens(file));
        collect_paths(code, &["crate", "self", "super"], &mut paths);
        for path in paths {
            let target = resolve(module, &path);
            // The longest module that the path leads to.
            let ends = (0..=target.len()).rev().map(|end| target[..end].to_vec());
            let Some(target) = ends.into_iter().find(|end| modules.contains(end)) else { continue };
            if target != *module {
                arrows.insert((module.clone(), target));
            }
        }
    }
    (modules, arrows)
}

/// The absolute path of what a module names.
fn resolve(module: &[String], path: &str) -> Module {
    let mut at: Module = Vec::new();
    for (place, name) in path.split("::").enumerate() {
        match name {
            "crate" => at.clear(),
            "self" if place == 0 => at = module.to_vec(),
            "super" if place == 0 => at = module[..module.len().saturating_sub(1)].to_vec(),
            "super" => drop(at.pop()),
            name => at.push(name.to_string()),
        }
    }
    at
}

/// Brothers and sisters that name each other, directly or around some corners; at each level of
/// folders.
fn circles(arrows: &BTreeSet<(Module, Module)>) -> Vec<String> {
    let mut between: BTreeMap<Module, BTreeSet<Module>> = BTreeMap::new();
    for (from, to) in arrows {
        let common = from.iter().zip(to).take_while(|(a, b)| a == b).count();
        // A child may name its parent's items, and a parent its child's.
        if common < from.len() && common < to.len() {
            let child = |path: &[String]| path[..=common].to_vec();
            between.entry(child(from)).or_default().insert(child(to));
        }
    }
    let reaches = |from: &Module, to: &Module| {
        let (mut seen, mut next) = (BTreeSet::new(), vec![from]);
        while let Some(at) = next.pop() {
            for on in between.get(at).into_iter().flatten() {
                if seen.insert(on) {
                    next.push(on);
                }
            }
        }
        seen.contains(to)
    };
    let nodes = between.keys().filter(|node| reaches(node, node));
    nodes.map(|node| format!("{} is in a circle", node.join("::"))).collect()
}

/// All Rust files of a folder and those in it, in order.
fn files(folder: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for entry in fs::read_dir(folder).expect("the folder is there") {
        let path = entry.expect("it can be read").path();
        if path.is_dir() {
            files.extend(self::files(&path));
        } else if path.extension().is_some_and(|end| end == "rs") {
            files.push(path);
        }
    }
    files.sort();
    files
}

fn tokens(file: &Path) -> TokenStream {
    let text = fs::read_to_string(file).expect("the file can be read");
    text.parse().unwrap_or_else(|error| panic!("{}: {error}", file.display()))
}

/// What is left where `#[cfg(test)]` and the item behind it is left out.
fn without_tests(tokens: TokenStream) -> TokenStream {
    let mut kept = Vec::new();
    let mut tokens = tokens.into_iter().peekable();
    while let Some(token) = tokens.next() {
        let is_attribute = matches!(&token, TokenTree::Punct(punct) if punct.as_char() == '#')
            && tokens.peek().is_some_and(|next| next.to_string().replace(' ', "") == "[cfg(test)]");
        if !is_attribute {
            kept.push(token);
            continue;
        }
        let ends = |token: &TokenTree| match token {
            TokenTree::Group(group) => group.delimiter() == Delimiter::Brace,
            TokenTree::Punct(punct) => punct.as_char() == ';',
            _ => false,
        };
        while tokens.next().is_some_and(|token| !ends(&token)) {}
    }
    kept.into_iter().collect()
}

/// All names in some code; comments and texts have none.
fn names(tokens: TokenStream) -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    for token in tokens {
        match token {
            TokenTree::Ident(name) => drop(found.insert(name.to_string())),
            TokenTree::Group(group) => found.extend(names(group.stream())),
            TokenTree::Punct(_) | TokenTree::Literal(_) => {}
        }
    }
    found
}

/// Finds the paths that begin with one of these names, wherever they stand, and spells the trees of
/// a `use` out.
fn collect_paths(tokens: TokenStream, heads: &[&str], paths: &mut Vec<String>) {
    let tokens: Vec<_> = tokens.into_iter().collect();
    let mut at = 0;
    while at < tokens.len() {
        match &tokens[at] {
            TokenTree::Ident(name)
                if heads.contains(&&*name.to_string()) && !is_inside(&tokens, at) =>
            {
                at = spell(&tokens, at, String::new(), paths);
            }
            TokenTree::Group(group) => {
                collect_paths(group.stream(), heads, paths);
                at += 1;
            }
            _ => at += 1,
        }
    }
}

/// Whether the name here goes on a path that began with another name: `other::std`.
fn is_inside(tokens: &[TokenTree], at: usize) -> bool {
    // `use ::std` begins with what stands before the colons, and is no path of it.
    const KEYWORDS: [&str; 6] = ["as", "dyn", "impl", "in", "return", "use"];
    at >= 3 && colons(tokens, at - 2) && {
        let before = tokens[at - 3].to_string();
        matches!(tokens[at - 3], TokenTree::Ident(_)) && !KEYWORDS.contains(&&*before)
    }
}

fn colons(tokens: &[TokenTree], at: usize) -> bool {
    let is_colon = |at: usize| match tokens.get(at) {
        Some(TokenTree::Punct(punct)) => punct.as_char() == ':',
        _ => false,
    };
    is_colon(at) && is_colon(at + 1)
}

/// Spells the path out that begins here; where it ends.
fn spell(tokens: &[TokenTree], mut at: usize, mut path: String, paths: &mut Vec<String>) -> usize {
    loop {
        match tokens.get(at) {
            Some(TokenTree::Ident(name)) => path += &name.to_string(),
            Some(TokenTree::Punct(punct)) if punct.as_char() == '*' => path.push('*'),
            Some(TokenTree::Group(group)) if group.delimiter() == Delimiter::Brace => {
                let inner: Vec<_> = group.stream().into_iter().collect();
                let is_comma = |token: &TokenTree| match token {
                    TokenTree::Punct(punct) => punct.as_char() == ',',
                    _ => false,
                };
                for tree in inner.split(is_comma).filter(|tree| !tree.is_empty()) {
                    spell(tree, 0, path.clone(), paths);
                }
                return at + 1;
            }
            // `Vec::<T>::new`: what is between the brackets is looked at by the caller.
            _ => {
                paths.push(path.trim_end_matches("::").to_string());
                return at;
            }
        }
        at += 1;
        if !colons(tokens, at) {
            paths.push(path);
            return at;
        }
        path += "::";
        at += 2;
    }
}
