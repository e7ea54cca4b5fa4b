//! `chainring check`: walks, stateright's checker, and what a model switches off.

use crate::harness::run;
use chainring_proofs::claim;
use serde_json::Value;

fn said(args: &[&str], code: i32) -> String {
    let out = run(args);
    let text = String::from_utf8_lossy(&[out.stdout, out.stderr].concat()).into_owned();
    assert_eq!(out.status.code(), Some(code), "{args:?}: {text}");
    text
}

fn json(args: &[&str]) -> Value {
    serde_json::from_slice(&run(args).stdout).expect("JSON")
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_walk_ends_after_its_runs_or_its_time() {
    let text = said(&["check", "--walk", "ring", "--seed", "7", "--runs", "20"], 0);
    assert!(text.starts_with("20 runs from seed 7 ("), "{text}");
    let report = json(&["check", "--walk", "chain", "--minutes", "0.005", "--json"]);
    assert!(report["steps"].as_u64() > Some(0) && report["failure"].is_null(), "{report}");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn the_commands_that_a_failed_walk_prints_repeat_it_and_draw_it() {
    const MUTANT: &str = "no lease wait";
    let text = said(&["check", "--walk", "chain", "--runs", "200", "--mutant", MUTANT], 1);
    let after = |mark: &str| {
        let (_, rest) = text.split_once(mark).expect(&text);
        rest.split_whitespace().next().expect(&text)
    };
    let (seed, model, path) = (after("--seed "), after(" draw "), after("--path "));
    let again =
        said(&["check", "--walk", "chain", "--seed", seed, "--runs", "1", "--mutant", MUTANT], 1);
    assert!(again.contains(&format!("--path {path}\n")), "{again}");
    let directory = tempfile::tempdir().expect("a temporary directory");
    let file = directory.path().join("walk.svg");
    let out = file.to_str().expect("a path of text");
    said(&["draw", model, "--mutant", MUTANT, "--path", path, "--out", out], 0);
    assert!(said(&["draw", model, "--out", out], 1).contains("give the --path"));
    let property = text.split('`').nth(1).expect(&text);
    assert!(std::fs::read_to_string(file).expect("a picture").contains(property), "{property}");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_walk_keeps_to_the_system_that_the_flags_describe() {
    let steps = |line: &str| {
        let report = json(&words(&format!("check {line} --runs 30 --json")));
        assert!(report["failure"].is_null() && report["finished"].as_u64() > Some(0), "{report}");
        report["steps"].as_u64()
    };
    for protocol in ["chain", "ring"] {
        let flags = "--replicas 4 --clients 2 --crashes 2 --views 1";
        let large = steps(&format!("--walk {protocol} {flags}"));
        assert_eq!(large, steps(&format!("{protocol} {flags} --walk")));
        assert!(large > steps(&format!("{protocol} --replicas 2 --walk")));
    }
    // The first mutant needs a view change to do harm, and the second a crash.
    for (mutant, flag) in [("no-lease-wait", "--views"), ("log-forgotten-in-a-crash", "--crashes")]
    {
        let line =
            |n| format!("check chain --replicas 2 --walk --runs 300 --mutant {mutant} {flag} {n}");
        said(&words(&line(0)), 0);
        let text = said(&words(&line(1)), 1);
        let (_, draw) = text.split_once(" draw ").expect(&text);
        let (_, path) = draw.lines().next().and_then(|it| it.split_once("--path ")).expect(&text);
        let directory = tempfile::tempdir().expect("a temporary directory");
        let out = directory.path().join("walk.svg");
        let (model, out) = (words(draw)[0], out.to_str().expect("a path of text"));
        said(&["draw", model, "--mutant", mutant, "--path", path, "--out", out], 0);
        assert!(!text.contains("that is a bug"), "{text}");
    }
}

#[test]
fn crashes_without_a_view_change_say_what_is_left_out() {
    for (flags, is_said) in [
        ("chain --replicas 2 --crashes 1", true),
        ("chain --replicas 2 --crashes 1 --walk --runs 1", true),
        ("chain --replicas 2 --crashes 1 --views 1", false),
        ("chain --replicas 2 --views 1 --all-features", true),
        ("ring --crashes 1 --views 2", true),
        ("ring --replicas 4 --crashes 1 --views 1 --walk --runs 1", true),
        ("ring --replicas 4 --views 2 --walk --runs 1", false),
    ] {
        let text = said(&words(&format!("check {flags} --ops get_x")), 0);
        assert_eq!(text.replace('\n', " ").contains("is never removed"), is_said, "{text}");
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn the_first_systems_of_the_manual_catch_the_stale_read() {
    let readme = include_str!("../README.md");
    let first = readme.split("-- check ").nth(1).and_then(|it| it.split(' ').next());
    let manual = include_str!("../docs/exploring.md");
    let own = manual.split("\nchainring check chain ").nth(1).and_then(|it| it.lines().next());
    for system in [first.expect("a model"), &format!("chain {}", own.expect("a system"))] {
        let list = said(&words(&format!("check {system} --list -v")), 0).replace('\n', " ");
        let list = list.split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(list.contains("1 crash") && list.contains("1 view change"), "{list}");
        let text = said(&words(&format!("check {system} --mutant no-lease-wait")), 0);
        assert!(text.contains("caught: `linearizable` is violated"), "{text}");
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_check_says_in_words_what_holds() {
    let text = said(&words("check chain-one"), 0).replace('\n', " ");
    assert!(text.contains("What holds: linearizable, no acknowledged write is lost"), "{text}");
    let text = said(&words("check chain-one snapshot -v"), 0);
    assert!(text.contains("linearizable (in 1 of them)"), "{text}");
    assert!(text.contains("\n    persist, then send: A message waits"), "{text}");
    let text = said(&words("check chain-anew"), 0).replace('\n', " ");
    assert!(text.contains("The writes that an operator gives up"), "{text}");
    let text = said(&words("check snapshot"), 0);
    assert!(text.contains("\nA backup or a large read misses no earlier write."), "{text}");
}

#[test]
fn a_check_names_its_system_first_and_counts_refined_steps_on_request() {
    let text = said(&words("check chain-one"), 0);
    assert!(text.starts_with("Searching every state of chain-one (a chain of one"), "{text}");
    assert!(!text.contains("refinement:"), "{text}");
    assert!(said(&words("check chain-one -v"), 0).contains("\nrefinement: "));
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_counterexample_is_short_and_ends_with_what_the_clients_saw() {
    let check = words("check chain-new-head --mutant no-lease-wait");
    let text = said(&check, 0);
    for part in [
        ". g0 > r0: ReadBatch: GET x\n",
        "s0: GET x returned absent in step ",
        "A `GET x` that returned absent began after `SET x a` had returned",
    ] {
        assert!(text.contains(part) && !text.contains('{'), "{part}: {text}");
    }
    assert!(said(&[&check[..], &["-v"]].concat(), 0).contains("ReadBatch { id: "));
}

/// `proofs/tests` shows that each mutant is caught in the model that the list gives for it.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_quick_set_has_the_model_of_each_mutant_or_names_it() {
    let list = |args: &[&str]| json(args).as_array().expect("a list").clone();
    let mutants = list(&words("check --mutants --list --json"));
    let models = list(&words("check --list --json"));
    for (set, groups) in [("quick-chain", &["Chain"][..]), ("quick-ring", &["Quorum", "Ring"])] {
        let quick = list(&["check", set, "--list", "--json"]);
        let text = said(&["check", set, "--max-memory", "1MB"], 2).replace('\n', " ");
        let (_, larger) = text.split_once("larger models: ").expect(&text);
        let larger = Vec::from_iter(larger.split(". ").next().expect(larger).split(", "));
        for model in &models {
            let [name, group] = ["name", "group"].map(|it| model[it].as_str().expect(it));
            if groups.iter().any(|it| group.starts_with(it))
                && mutants.iter().any(|it| it["model"] == name)
            {
                let is_quick = quick.iter().any(|it| it["name"] == name);
                assert_ne!(is_quick, larger.contains(&name), "{name}");
            }
        }
        assert!(quick.len() > larger.len(), "{text}");
    }
}

#[test]
fn a_walk_that_makes_no_sense_is_refused() {
    for (args, code, what) in [
        (&["--walk", "raft"][..], 64, "write `chain` or `ring`"),
        (&["--walk", "ring", "--minutes", "0"], 64, "above 0"),
        (&["--walk", "ring", "--minutes", "1e300"], 64, "above 0"),
        (&["--walk", "ring", "chain-one"], 1, "no built-in model"),
        (&["chain", "--walk", "ring"], 1, "one protocol"),
        (&["--walk"], 1, "write `--walk chain`"),
        (&["--walk", "ring", "--replicas", "0"], 1, "choose 1 to 7"),
        (&["--minutes", "1"], 64, "--walk"),
        (&["--simulate", "chain", "--seed", "7"], 64, "--walk"),
        (&["--walk", "ring", "--seed", "18446744073709551615"], 1, "a smaller --seed"),
    ] {
        let text = said(&[&["check"], args].concat(), code);
        assert!(text.contains(what), "{args:?}: {text}");
    }
}

#[test]
fn both_engines_count_the_same_states() {
    let count = |engine| json(&["check", "chain-reads", "--engine", engine, "--json"])[0].clone();
    let (ours, theirs) = (count("chainring"), count("stateright"));
    assert!(ours["unique_states"].as_u64() > Some(100), "{ours}");
    assert_eq!(ours["unique_states"], theirs["unique_states"]);
    let text = said(&["check", "ends-ring", "--engine", "stateright"], 1);
    assert!(text.contains("leave out --engine"), "{text}");
}

#[test]
fn the_list_says_what_a_model_switches_off() {
    let listed = |name| said(&["check", "--list", name], 0).replace("\n    ", " ");
    assert!(listed("chain-shipped").contains("[off: partial failures]\n"));
    assert!(listed("ring-shipped-join").contains("[nothing off]\n"));
    assert!(listed("ring-shipped").contains("[off: groups, late refusals]\n"));
    let off = "[off: coordinators, deadlines, rejoin delay, purges, repairs, rewrites, groups, late refusals, awaited promises]\n";
    assert!(listed("ring-rider").contains(off), "{}", listed("ring-rider"));
}

#[test]
fn the_list_has_every_model_in_a_group_and_fits_a_terminal() {
    let text = said(&["check", "--list", "-v"], 0);
    assert_eq!(text.lines().find(|line| line.chars().count() > 80), None);
    assert!(text.contains("| batches | changeable coordinators |"), "{text}");
    for model in json(&["check", "--list", "--json"]).as_array().expect("a list") {
        let [name, group] = ["name", "group"].map(|field| model[field].as_str().expect(field));
        let group = text.split("\n\n").find(|it| it.starts_with(group)).expect(group);
        assert!(group.contains(&format!("\n{name} ")), "{name}");
    }
}

fn words(line: &str) -> Vec<&str> {
    line.split(' ').collect()
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn flags_describe_a_system_that_sends_batches() {
    for protocol in ["chain", "ring"] {
        let small = ["check", protocol, "--json", "--replicas=2", "--ops", "set x a"];
        let with = |flags: &[&str]| json(&[&small, flags].concat())[0].take();
        let first = with(&[]);
        for flag in ["--clients=2", "--crashes=1", "--views=1", "--ops=get x"] {
            let report = with(&[flag]);
            assert_eq!(report["exhaustive"], true, "{report}");
            assert!(report["unique_states"].as_u64() > first["unique_states"].as_u64(), "{flag}");
        }
        let states = |flags: &[&str]| with(flags)["unique_states"].as_u64();
        assert!(states(&["--views=1", "--joiners=1"]) > states(&["--views=1"]));
        let again = said(&["check", first["name"].as_str().expect("a name")], 0);
        assert!(again.contains(&format!("exhaustively: {} unique", first["unique_states"])));
        let off = with(&["--list"])["switched_off"].to_string();
        assert!(!off.contains("batches") && !off.contains("coordinators"), "{off}");
        let off = with(&["--list", "--all-features"])["switched_off"].to_string();
        let is_chain = first["name"].as_str().is_some_and(|name| name.starts_with("chain"));
        assert_eq!(off, if is_chain { r#"["partial failures"]"# } else { "[]" });
    }
    let text = said(&["check", "chain", "--replicas=2", "--mutant", "no deduplication"], 0);
    assert!(text.contains(" explore chain,replicas=2 --mutant "), "{text}");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_search_that_meets_a_bound_claims_nothing() {
    let large = "check chain --replicas 6 --clients 5 --crashes 3";
    let text = said(&words(&format!("{large} --max-time 1")), 2);
    assert!(text.contains("reached --max-time") && text.contains("\nINCOMPLETE"), "{text}");
    let mutant = ["--mutant", "a restarted coordinator forgets its grants", "--max-memory", "1MB"];
    let text = said(&[&words(large)[..], &mutant].concat(), 2);
    assert!(text.contains("\nINCOMPLETE"), "{text}");
    let report = &json(&words(&format!("{large} --max-memory 1MB --json")))[0];
    assert_eq!(report["exhaustive"], false);
    assert_eq!(report["properties"][0]["finding"], "not judged (stopped)");
    let text = said(&words("check chain-one chain-count --max-memory 1MB"), 2);
    assert!(text.contains("reached --max-memory") && text.contains(" of 2 models hold"), "{text}");
}

#[test]
fn a_system_that_cannot_be_built_gets_a_sentence() {
    for (line, why) in [
        ("check chain --replicas 0", "--replicas is `0`: choose 1 to 7"),
        ("check chain --crashes 255", "choose 0 to 8"),
        ("check ring --replicas 7 --joiners 1", "may add up to 7"),
        ("check ring --joiners 1 --views 0", "raise --views"),
        ("check ring --ops get_y", "`get y` in --ops is no operation"),
        ("check chain --ops set_x_<b>", "letters or digits"),
        ("check chain --clients 1 --ops get_x --ops get_y", "more than once a client"),
        ("check chain ring --clients 1", "checked alone"),
        ("check chain --clients 1 --liveness", "takes none of --liveness"),
        ("draw chain,nodes=3", "`nodes=3` is no setting"),
    ] {
        assert!(said(&words(line), 1).contains(why), "{line}");
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn the_models_of_components_hold_with_their_pinned_states() {
    let reports = json(&words("check components --json"));
    let all = chainring_proofs::components::all();
    assert_eq!(reports.as_array().map(Vec::len), Some(all.len()));
    for (report, system) in reports.as_array().into_iter().flatten().zip(all) {
        let name = system.name;
        assert_eq!(report["unique_states"], system.states, "{name}");
        for verdict in report["properties"].as_array().expect("a list") {
            let property = verdict["property"].as_str().expect("a name");
            assert_eq!(verdict["stands"], true, "{name}: {property}");
            let is_goal = verdict["finding"] == "reached";
            assert!(is_goal || claim::sentence(property).is_some(), "no sentence: {property}");
        }
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn the_default_models_and_mutants_include_those_of_components() {
    let (models, mutants) = (json(&words("check --list --json")), "check --mutants --list --json");
    let mutants = json(&words(mutants));
    let has =
        |list: &Value, field, name| list.as_array().unwrap().iter().any(|it| it[field] == name);
    for system in chainring_proofs::components::all() {
        assert!(has(&models, "name", system.name), "{}", system.name);
        assert!(system.mutants.iter().all(|it| has(&mutants, "mutant", it.name)));
    }
    let default = models.as_array().unwrap().iter().filter(|it| it["effort"] == "default").count();
    let text = said(&words("check --max-memory 1MB"), 2);
    assert!(text.contains(&format!(" of {default} models hold")), "{text}");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn each_mutant_of_a_component_is_caught() {
    let all = chainring_proofs::components::all().iter().map(|it| it.mutants.len()).sum::<usize>();
    let text = said(&["check", "components", "--mutants"], 0);
    assert!(text.contains(&format!("\n{all} of {all} mutants caught")), "{text}");
    let text = said(&["check", "--mutant", "a blocking pop has a deadline"], 0);
    assert!(text.contains("a popped job reaches its client") && text.contains("passes"), "{text}");
    assert!(text.contains(" draw connection-pop --mutant "), "{text}");
    // A release had this mutant in this model.
    said(&["check", "busy-timers", "--mutant", "a cut member's heartbeats are answered"], 0);
    for wrong in [&["--bounds"][..], &["--liveness"], &["--mutant", "no lease wait"]] {
        said(&[&["check", "connection"], wrong].concat(), 1);
    }
}
