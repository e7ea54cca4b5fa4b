//! Tests of scripts. Each runs on a thread with a stack of 2 MiB, as scripts do in a node.

mod bounds;
mod commands;
mod functions;
mod fuzz;
mod libraries;
mod sandbox;

use crate::Level;
use crate::testing::Store;

impl Store {
    fn eval(&mut self, script: &str) -> String {
        self.run_words(&["EVAL", script, "0"])
    }
}

/// Runs a script on an empty store.
fn eval(script: &str) -> String {
    Store::newest().eval(script)
}

/// Runs each script at each level, and compares its reply.
#[track_caller]
fn check(cases: &[(&str, &str)]) {
    for level in Level::all() {
        for (script, expected) in cases {
            assert_eq!(Store::at(level).eval(script), *expected, "{level:?}, {script}");
        }
    }
}

/// Runs each script at each level, and expects an error that contains the text.
#[track_caller]
fn check_errors(cases: &[(&str, &str)]) {
    for level in Level::all() {
        for (script, expected) in cases {
            let reply = Store::at(level).eval(script);
            assert!(
                reply.starts_with('-') && reply.contains(expected),
                "{level:?}, {script}: {reply:.200}"
            );
        }
    }
}
