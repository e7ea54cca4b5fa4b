//! Tests of scripts. Each runs on a thread with a stack of 2 MiB, as scripts do in a node.

mod bounds;
mod commands;
mod fuzz;
mod libraries;
mod sandbox;

use crate::testing::Store;

impl Store {
    fn eval(&mut self, script: &str) -> String {
        self.run_words(&["EVAL", script, "0"])
    }
}

/// Runs a script on an empty store.
fn eval(script: &str) -> String {
    Store::new().eval(script)
}

/// Runs each script, and compares its reply.
#[track_caller]
fn check(cases: &[(&str, &str)]) {
    for (script, expected) in cases {
        assert_eq!(eval(script), *expected, "{script}");
    }
}

/// Runs each script, and expects an error that contains the text.
#[track_caller]
fn check_errors(cases: &[(&str, &str)]) {
    for (script, expected) in cases {
        let reply = eval(script);
        assert!(reply.starts_with('-') && reply.contains(expected), "{script}: {reply:.200}");
    }
}
