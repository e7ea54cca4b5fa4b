//! The command line.

use std::ffi::{OsStr, OsString};
use std::path::PathBuf;
use std::time::Duration;

pub const USAGE: &str = "\
cargo xtask sim [OPTION...] PROGRAM [ARGUMENT...]

  --seed NUMBER              decides every random choice [default: 1]
  --control LINE             run a line of the control language first; may be repeated
  --time-limit SECONDS       fail after this much simulated time [default: 86400]
  --real-time-limit SECONDS  fail after this much real time [default: 600]
  --input FILE               copy this to /dev/shm/.sim/input, so that its path changes no hash
  --keep DIRECTORY           copy the hosts' disks there at the end; it must be new or empty
  --trace FILE               list each system call there, with the hash so far

The exit code is the program's, or 125 if the simulation itself has failed.";

/// What to run, and how.
#[derive(Debug, PartialEq)]
pub struct Options {
    pub seed: u64,
    /// The lines of the control language, each with its newline.
    pub control: String,
    pub time_limit: Duration,
    pub real_time_limit: Duration,
    pub input: Option<PathBuf>,
    pub keep: Option<PathBuf>,
    pub trace: Option<PathBuf>,
    pub program: OsString,
    pub arguments: Vec<OsString>,
}

impl Options {
    /// Reads the arguments. Returns `None` if they ask for help.
    pub fn parse(mut words: impl Iterator<Item = OsString>) -> Result<Option<Self>, String> {
        let mut options = Options {
            seed: 1,
            control: String::new(),
            time_limit: Duration::from_secs(86_400),
            real_time_limit: Duration::from_secs(600),
            input: None,
            keep: None,
            trace: None,
            program: OsString::new(),
            arguments: Vec::new(),
        };
        options.program = loop {
            let word = words.next().ok_or("name a program to run")?;
            let Some(name) = word.to_str().filter(|it| it.starts_with('-')) else { break word };
            let mut value = || words.next().ok_or(format!("{name} needs a value"));
            match name {
                "--help" | "-h" => return Ok(None),
                "--" => break value()?,
                "--seed" => options.seed = number(name, &value()?)?,
                "--control" => options.control += &format!("{}\n", value()?.display()),
                "--time-limit" => options.time_limit = seconds(name, &value()?)?,
                "--real-time-limit" => options.real_time_limit = seconds(name, &value()?)?,
                "--input" => options.input = Some(value()?.into()),
                "--keep" => options.keep = Some(value()?.into()),
                "--trace" => options.trace = Some(value()?.into()),
                _ => return Err(format!("there is no option {name}")),
            }
        };
        options.arguments = words.collect();
        Ok(Some(options))
    }
}

fn number(name: &str, value: &OsStr) -> Result<u64, String> {
    let number = value.to_str().and_then(|it| it.parse().ok());
    number.ok_or(format!("{name} needs a whole number, and not `{}`", value.display()))
}

fn seconds(name: &str, value: &OsStr) -> Result<Duration, String> {
    number(name, value).map(Duration::from_secs)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(line: &str) -> Result<Option<Options>, String> {
        Options::parse(line.split_whitespace().map(OsString::from))
    }

    #[test]
    fn options_after_the_program_are_its_own() {
        let options = parse("--seed 7 --control a --control b sh --seed 8").unwrap().unwrap();
        assert_eq!(options.seed, 7);
        assert_eq!(options.control, "a\nb\n");
        assert_eq!(options.program, "sh");
        assert_eq!(options.arguments, ["--seed", "8"]);
    }

    #[test]
    fn a_wrong_command_line_is_refused() {
        let error = |line| parse(line).unwrap_err();
        assert_eq!(error("--seed 1"), "name a program to run");
        assert_eq!(error("--seed"), "--seed needs a value");
        assert_eq!(error("--seed x sh"), "--seed needs a whole number, and not `x`");
        assert_eq!(error("--sed 1 sh"), "there is no option --sed");
    }
}
