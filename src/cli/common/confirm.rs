//! Asks an operator to confirm a command that can lose data.

/// Waits until one of `words` is typed, of which the prompt names the first. Any other answer fails
/// with `declined`. The wait may be long, so `recheck` then has to find the plan still valid.
pub fn confirm(
    words: &[&str],
    declined: &str,
    recheck: impl FnOnce() -> Result<(), String>,
) -> Result<(), String> {
    say!("Type `{}` to continue:", words[0]);
    let mut line = String::new();
    let read = std::io::stdin().read_line(&mut line);
    read.map_err(|error| format!("cannot read the confirmation: {error}; pass --yes in scripts"))?;
    if words.contains(&line.trim()) { recheck() } else { Err(declined.to_string()) }
}

/// Fails unless the cluster is still as the operator was told.
pub fn unchanged(is_as_shown: bool) -> Result<(), String> {
    let outdated = "nothing was changed, because the cluster has changed meanwhile: run this again";
    is_as_shown.then_some(()).ok_or(outdated.to_string())
}
