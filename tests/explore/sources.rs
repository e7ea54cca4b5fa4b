//! The source of handlers and of specifications, as the pages show it.

use super::Explorer;
use chainring_model::sources::FILES;
use chainring_proofs::source::{Handler, Source, methods_called};
use chainring_spec::Specification;

fn between<'a>(text: &'a str, from: &str, to: &str) -> &'a str {
    let (_, rest) = text.split_once(from).unwrap_or_else(|| panic!("no `{from}` in {text}"));
    rest.split_once(to).map_or(rest, |(inner, _)| inner)
}

/// Checks that the sources in a part of a page are the lines of the files that they name. Returns
/// the names of their functions.
fn functions(html: &str) -> Vec<&str> {
    let mut names = Vec::new();
    for source in html.split("<header>").skip(1) {
        let (path, first) = between(source, "<small>", "</small>").split_once(':').expect("a line");
        let file = std::fs::read_to_string(format!("{}/{path}", env!("CARGO_MANIFEST_DIR")));
        let file = file.expect("the file exists");
        let real = file.lines().skip(first.parse::<usize>().expect("a number") - 1);
        let shown: Vec<_> = between(source, "<pre>", "</pre>").split("<span").skip(1).collect();
        assert!(!shown.is_empty(), "{source}");
        for (shown, real) in shown.iter().zip(real) {
            let shown = between(shown, ">", "</span>").replace("&lt;", "<").replace("&gt;", ">");
            assert_eq!(shown.replace("&amp;", "&").trim(), real.trim(), "{path}:{first}");
        }
        names.push(between(source, "<b>", "</b>"));
    }
    names
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn each_call_of_the_guided_runs_has_its_handler_and_its_steps_from_the_real_files() {
    let explorer = Explorer::start(&[]);
    for protocol in ["chain", "ring"] {
        for number in 2.. {
            let page = explorer.get(&format!("/tour/{protocol}/{number}"));
            let calls: Vec<_> = page.split("<label for=\"call-").skip(1).collect();
            assert!(!calls.is_empty() || page.contains("crashes"), "{protocol}/{number}");
            let mut shown = Vec::new();
            for call in calls {
                let label = between(call, "</b> ", "</label>");
                let (code, steps) = call.split_once("</div><div>").expect("two halves");
                // A dispatcher is shown only in part, for an event that has no function of its own.
                let is_specific = match functions(code)[..] {
                    [] => label.starts_with("its disk syncs"),
                    ["on_msg" | "on_timeout" | "receive" | "timeout" | "on_views"] => {
                        !between(code, "<pre>", "</pre>").contains("fn ")
                    }
                    [function] => function.starts_with("on_") || function == "start",
                    _ => false,
                };
                assert!(is_specific, "{protocol}/{number}, {label}: {code}");
                shown.extend(functions(steps));
            }
            for step in page.split("<summary><code>").skip(1) {
                let (step, _) = step.split_once('<').expect("its end");
                assert!(shown.contains(&step), "{protocol}/{number} has no source of `{step}`");
            }
            let is_cut = page.lines().any(|line| line.ends_with('…'));
            assert!(!is_cut, "{protocol}/{number} cuts a label of its diagram");
            if !page.contains("rel=\"next\">") {
                assert!(number > 10, "{page}");
                break;
            }
        }
    }
}

#[test]
fn each_handler_that_a_dispatcher_calls_has_a_source() {
    for module in ["chain/replica", "chain/gateway", "coordinator", "ring/node", "ring/gateway"] {
        let file = FILES.iter().find(|(path, _)| *path == format!("model/src/{module}.rs"));
        let called = methods_called(file.expect("it is listed").1);
        let handlers: Vec<_> = called.filter(|name| name.starts_with("on_")).collect();
        assert!(handlers.len() > 3, "{module}: {handlers:?}");
        for function in handlers {
            let source = Handler { module, function, variant: None }.source();
            assert!(source.is_some(), "add the file of `{function}` to model/src/sources.rs");
        }
    }
}

#[test]
fn each_step_and_claim_of_each_specification_has_a_source() {
    for specification in Specification::all() {
        for name in [specification.steps(), specification.claims()].concat() {
            let lines = Source::of_specification(specification, name).expect(name).lines;
            let declared: Vec<_> = lines.iter().filter(|line| line.contains("fn ")).collect();
            assert!(matches!(declared[..], [only] if only.contains(name)), "{lines:#?}");
        }
    }
}

#[test]
fn a_request_of_an_older_epoch_shows_the_handler_that_refuses_it() {
    let model = "ring,joiners=1,ops=get_x";
    let steps = "n3 > c0: Report Join; c0 > n0: Install; g0 > n0: Read";
    let followed =
        chainring_proofs::catalogue::find(model).expect("a model").follow(None, steps, None);
    assert_eq!(followed.stuck, None);
    let page = Explorer::start(&[]).get(&format!("/{model}/whole/{}", followed.trace.path));
    assert_eq!(functions(&page), ["on_other_epoch"]);
}
