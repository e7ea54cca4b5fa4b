//! `chainring passwd`: makes a user, or gives one another password.
//!
//! Each run picks a new salt, so a run on each machine gives the nodes different users. Of two
//! hashes in the file, the older is first. It warns if everybody on the machine can read the file.

use crate::cli::common::file::{load, lock, open_to_all, save};
use crate::cli::common::{Where, secret};
use chainring::config::UserConfig;
use chainring::internal::user_table;
use chainring::resp::{May, PasswordHash};
use chainring::tell;
use clap::{Args, ValueEnum};
use std::io::IsTerminal;
use std::process::ExitCode;

/// Which user.
#[derive(Args, Debug)]
pub struct PasswdArgs {
    /// The user name for `AUTH`; `default` is the user of clients that give no name.
    name: String,
    /// Comma-separated permissions. [default: read,write; with --write, an existing user's current
    /// ones]
    #[arg(long = "permissions", visible_alias = "may")]
    #[arg(value_delimiter = ',', value_name = "LIST")]
    may: Option<Vec<Right>>,
    /// Restrict the user to keys that match this pattern; may be repeated. [default: all keys; with
    /// --write, an existing user's current patterns]
    #[arg(long = "keys", value_name = "PATTERN")]
    keys: Vec<String>,
    /// Restrict the user to Pub/Sub channels that match this pattern; may be repeated. [default:
    /// all channels; with --write, an existing user's current patterns]
    #[arg(long, value_name = "PATTERN")]
    channels: Vec<String>,
    /// Write the user into the cluster file instead of printing it.
    #[arg(long)]
    write: bool,
    /// Keep the user's current password valid beside the new one, while clients change over.
    #[arg(long, requires = "write")]
    add: bool,
    /// Remove the older of the user's two passwords, and close the connections that used it. No
    /// password is read.
    #[arg(long, requires = "write", conflicts_with_all = ["add", "may", "keys", "channels"])]
    retire: bool,
    #[command(flatten)]
    cluster: Where,
}

/// A permission. The aliases allow a space after a comma.
#[derive(Clone, Copy, Debug, ValueEnum)]
enum Right {
    /// Read values, and list keys.
    #[value(alias = " read")]
    Read,
    /// Write and delete.
    #[value(alias = " write")]
    Write,
    /// Change membership, and list or close other clients' connections.
    #[value(alias = " admin")]
    Admin,
}

impl From<Right> for May {
    fn from(right: Right) -> Self {
        match right {
            Right::Read => May::Read,
            Right::Write => May::Write,
            Right::Admin => May::Admin,
        }
    }
}

/// Reads a password, and makes the user's table.
pub fn run(args: &PasswdArgs) -> Result<ExitCode, String> {
    let mut user = UserConfig {
        name: args.name.clone(),
        password: if args.retire { None } else { Some(new_password(&args.name)?) },
        may: vec![May::Read, May::Write],
        keys: None,
    };
    if !args.write {
        change(&mut user, args);
        say!("{}", user_table(&user, &args.channels)?.trim_end());
        tell::complain(
            "note: no file was changed. Put this into the cluster file, or pass --write",
        );
        return Ok(ExitCode::SUCCESS);
    }
    let file = args.cluster.file();
    let _lock = lock(&file)?;
    let before = load(&file)?;
    let known = before.cluster().users.iter().find(|known| known.name == user.name).cloned();
    if args.add || args.retire {
        let current = known.as_ref().and_then(|known| known.password.as_ref());
        user.password = Some(rotated(&args.name, current, user.password)?);
    }
    if let Some(known) = known {
        user = UserConfig { password: user.password, ..known };
    }
    change(&mut user, args);
    save(&file, &before.with_user(&user, &args.channels)?)?;
    say!("user {} is in {}.", user.name, file.display());
    say!(
        "Running nodes reload this file within a second. Copy it to machines that have their own \
         copy."
    );
    if let Some(note) = open_to_all(&file) {
        say!("{note}");
    }
    Ok(ExitCode::SUCCESS)
}

fn new_password(name: &str) -> Result<PasswordHash, String> {
    let password = password(name)?;
    if let Some(odd) = secret::oddity(&password) {
        tell::complain(format_args!(
            "note: the password {odd}, and clients must send it exactly that way"
        ));
    }
    PasswordHash::of(password.as_bytes())
}

/// Returns a user's passwords with the new one added. If none is given, it removes the older one.
fn rotated(
    name: &str,
    current: Option<&PasswordHash>,
    new: Option<PasswordHash>,
) -> Result<PasswordHash, String> {
    let (rotated, why) = match (current, new) {
        (None, _) => {
            (None, "has no password in the cluster file: set one without --add or --retire")
        }
        (Some(current), Some(new)) => {
            (current.and(&new), "already has two passwords: remove the older one with --retire")
        }
        (Some(current), None) => (current.newer(), "has only one password: --add gives it another"),
    };
    rotated.ok_or_else(|| format!("nothing was changed: user {name} {why}"))
}

fn change(user: &mut UserConfig, args: &PasswdArgs) {
    if let Some(may) = &args.may {
        user.may = may.iter().copied().map(May::from).collect();
    }
    if !args.keys.is_empty() {
        user.keys = Some(args.keys.clone());
    }
}

/// Asks for a password, which is not shown, or reads a line where there is no terminal. It is never
/// an argument: every user of a machine can read those.
fn password(name: &str) -> Result<String, String> {
    let failed = |error| format!("cannot read the password: {error}");
    if std::io::stdin().is_terminal() {
        let ask = |what: &str| rpassword::prompt_password(format!("{what} for {name}: "));
        let first = ask("Password").map_err(failed)?;
        if ask("Repeat the password").map_err(failed)? != first {
            return Err("the passwords do not match: nothing was changed".to_string());
        }
        return Ok(first);
    }
    secret::first_line(std::io::stdin().lock()).map_err(failed)
}
