//! Asks an operator to confirm a command that can lose data.

/// Waits until one of `words` is typed, of which the prompt names the first. That may take long, so
/// `still_holds` then checks that the command should still go on.
pub fn confirm(
    words: &[&str],
    still_holds: impl FnOnce() -> Result<bool, String>,
) -> Result<(), String> {
    say!("Type `{}` to continue:", words[0]);
    let mut line = String::new();
    let read = std::io::stdin().read_line(&mut line);
    read.map_err(|error| format!("cannot read the confirmation: {error}; pass --yes in scripts"))?;
    if !words.contains(&line.trim()) {
        return Err("nothing was changed".to_string());
    }
    let outdated = "nothing was changed, because the cluster has changed meanwhile: run this again";
    still_holds()?.then_some(()).ok_or(outdated.to_string())
}
