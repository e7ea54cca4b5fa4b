//! The order in which both explorers offer the next steps.
//!
//! Only the display is sorted. A step keeps its index in the model, which is what a path names.

use serde_json::Value;

/// Tells whether a step is a client's: a request from its gateway, or a specification's `invoke`.
pub fn is_of_client(step: &str) -> bool {
    let Some((route, message)) = step.split_once(": ").filter(|(it, _)| it.contains(" > ")) else {
        return step.starts_with("invoke(");
    };
    let is_request = !["Ask", "Install", "drop"].iter().any(|other| message.starts_with(other));
    route.starts_with(['s', 'g']) && is_request
}

/// Sorts the steps in an answer of stateright's Explorer. Those that change nothing come last.
pub fn sorted(answer: String) -> String {
    let Ok(mut steps) = serde_json::from_str::<Vec<Value>>(&answer) else { return answer };
    steps.sort_by_key(|it| {
        (it["state"].is_null(), !it["action"].as_str().is_some_and(is_of_client))
    });
    Value::from(steps).to_string()
}
