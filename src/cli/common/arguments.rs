//! Parses the command line: with `~` in paths, and without flags that would be ignored.

use super::help;
use chainring::files;
use clap::builder::{PathBufValueParser, TypedValueParser};
use clap::error::ErrorKind;
use clap::parser::ValueSource;
use clap::{Arg, ArgMatches, Command, Parser, ValueHint};
use std::ffi::OsString;
use std::path::Path;

/// The flags that only describe a custom system.
const SYSTEM: &[&str] =
    &["replicas", "clients", "ops", "views", "joiners", "coordinators", "all-features"];

/// Each row has a command, some of its flags, and the flags of which they need at least one. (clap
/// waives `requires` where the required flag conflicts with another that is given.)
const NEEDS: &[(&str, &[&str], &[&str])] = &[
    ("check", &["seeds", "trace"], &["simulate"]),
    ("check", &["at", "suspicions", "most", "out"], &["from"]),
    ("check", &["crashes"], &["from", "walk", "models=chain", "models=ring"]),
    ("check", SYSTEM, &["walk", "models=chain", "models=ring"]),
    ("explore", &["crashes"], &["model=chain", "model=ring"]),
    ("explore", SYSTEM, &["model=chain", "model=ring"]),
    ("check", &["minutes", "seed", "runs"], &["walk"]),
    ("draw", &["rows"], &["simulate", "trace"]),
    ("draw", &["seed"], &["simulate"]),
    ("draw", &["from", "lasts"], &["trace"]),
    ("force-remove", &["accept-loss"], &["from"]),
];

/// Each row has a command, some of its flags, and the flags that make them ineffective.
const IGNORED_BESIDE: &[(&str, &[&str], &[&str])] = &[
    ("check", &["json"], &["from"]),
    ("check", &["trace"], &["json", "mutants"]),
    ("check", &["mutant"], &["list"]),
    ("check", &["max-time", "max-memory"], &["list", "bounds", "liveness", "mutants", "script"]),
    ("check", &["max-time", "max-memory"], &["certificate", "simulate", "from"]),
    ("check", &["max-memory"], &["walk"]),
    ("cluster", &["trace"], &["only-init"]),
    ("bench", &["seconds", "pipeline"], &["preset=read-policies", "preset=seed"]),
];

/// The arguments of a command line that begins with the program's name.
pub fn parse<P: Parser>(words: impl IntoIterator<Item = OsString>) -> Result<P, clap::Error> {
    let mut program =
        help::grouped(P::command()).mut_subcommands(|command| command.mut_args(with_home));
    let matches = program.try_get_matches_from_mut(respell_node(words.into_iter().collect()))?;
    if let Some((name, given)) = matches.subcommand()
        && let Some(command) = program.find_subcommand_mut(name)
        && let Some(why) = ignored(command, given)
    {
        return Err(command.error(ErrorKind::ArgumentConflict, why));
    }
    P::from_arg_matches(&matches)
}

/// Lets a command begin with its node in either spelling: `node 1`, `replace --id 1`.
fn respell_node(mut args: Vec<OsString>) -> Vec<OsString> {
    let arg = |index: usize| args.get(index).and_then(|arg| arg.to_str()).unwrap_or_default();
    match (arg(1), arg(2)) {
        ("node" | "init" | "join", id) if id.parse::<u32>().is_ok() => {
            args.insert(2, "--id".into())
        }
        ("replace" | "forget" | "leave" | "move", _) => args.retain(|arg| arg != "--id"),
        _ => {}
    }
    args
}

/// Lets a path begin with `~`, which shells leave as it is in `--config=~/cluster.toml`.
fn with_home(arg: Arg) -> Arg {
    // `plan --data` is a path on other machines.
    if arg.get_value_hint() != ValueHint::AnyPath || arg.get_id() == "data" {
        return arg;
    }
    arg.value_parser(PathBufValueParser::new().map(|path| files::resolve(Path::new(""), &path)))
}

/// Returns an error message if a given flag would have no effect.
fn ignored(command: &Command, matches: &ArgMatches) -> Option<String> {
    let is_given = |flag: &&&str| {
        let (long, value) = flag.split_once('=').map_or((**flag, None), |it| (it.0, Some(it.1)));
        let arg = command
            .get_arguments()
            .find(|arg| arg.get_long().unwrap_or(arg.get_id().as_str()) == long);
        arg.map(|arg| arg.get_id().as_str()).is_some_and(|id| {
            let mut values = matches.get_raw(id).into_iter().flatten();
            matches.value_source(id) == Some(ValueSource::CommandLine)
                && value.is_none_or(|value| values.any(|given| given == value))
        })
    };
    let given = |rules: &'static [(&str, &[&str], &[&str])]| {
        let ours = rules.iter().filter(|(name, ..)| *name == command.get_name());
        ours.filter_map(|(_, flags, others)| Some((flags.iter().find(is_given)?, others)))
    };
    if let Some((flag, needs)) =
        given(NEEDS).find(|(_, needs)| !needs.iter().any(|it| is_given(&it)))
    {
        let spelled =
            |it: &&str| it.split_once('=').map_or(format!("--{it}"), |it| format!("`{}`", it.1));
        let needs: Vec<_> = needs.iter().map(spelled).collect();
        return Some(format!("--{flag} has no effect without {}", needs.join(" or ")));
    }
    given(IGNORED_BESIDE).find_map(|(flag, others)| {
        let other = others.iter().find(is_given)?;
        Some(format!("--{flag} has no effect with --{other}: leave one of them out"))
    })
}

/// Reads whole seconds: a number, or a duration such as `30s` or `2min`.
pub fn seconds(text: &str) -> Result<u32, String> {
    let with_unit = || {
        let time = humantime::parse_duration(&text.to_lowercase()).ok()?;
        u32::try_from(time.as_secs()).ok().filter(|_| time.subsec_nanos() == 0)
    };
    let seconds = text.parse().ok().or_else(with_unit);
    seconds.ok_or_else(|| "write a whole number of seconds, or a duration such as 2min".to_string())
}
