//! `chainring completions` and `chainring man`: shell completions and man pages.

use crate::cli::common::output;
use clap::{Args, Command, CommandFactory};
use clap_complete::Shell;
use clap_mangen::Man;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

/// For which shell.
#[derive(Args, Debug)]
pub struct CompletionsArgs {
    /// The shell; the script goes to standard output.
    shell: Shell,
}

/// Where to.
#[derive(Args, Debug)]
pub struct ManArgs {
    /// Write one page for each command into this directory, instead of printing the main page.
    #[arg(long)]
    dir: Option<PathBuf>,
}

/// Prints the script that completes this command line.
pub fn completions<C: CommandFactory>(args: &CompletionsArgs) -> Result<ExitCode, String> {
    let mut script = Vec::new();
    clap_complete::generate(args.shell, &mut C::command(), "chainring", &mut script);
    output::print(&script);
    Ok(ExitCode::SUCCESS)
}

/// Prints the manual's page, or writes all of them.
pub fn man<C: CommandFactory>(args: &ManArgs) -> Result<ExitCode, String> {
    let mut command = C::command().disable_help_subcommand(true);
    let Some(dir) = &args.dir else {
        output::print(&page(&Man::new(command))?);
        return Ok(ExitCode::SUCCESS);
    };
    let failed = |error| format!("cannot write the pages to {}: {error}", dir.display());
    std::fs::create_dir_all(dir).map_err(failed)?;
    command.build();
    write_pages(&command, dir)?;
    say!(
        "the pages are in {}; `man -l {}/chainring.1` shows the main one",
        dir.display(),
        dir.display()
    );
    Ok(ExitCode::SUCCESS)
}

/// Writes the page of a command, and those of the commands below it.
fn write_pages(command: &Command, dir: &Path) -> Result<(), String> {
    let man = Man::new(command.clone());
    output::write(&dir.join(man.get_filename()), page(&man)?)?;
    for alias in command.get_visible_aliases() {
        output::write(&dir.join(format!("chainring-{alias}.1")), page(&man)?)?;
    }
    let mut shown = command.get_subcommands().filter(|below| !below.is_hide_set());
    shown.try_for_each(|below| write_pages(below, dir))
}

fn page(man: &Man) -> Result<Vec<u8>, String> {
    let mut page = Vec::new();
    man.render(&mut page).map_err(|error| format!("cannot make the page: {error}"))?;
    Ok(page)
}
