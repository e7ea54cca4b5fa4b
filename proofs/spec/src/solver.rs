//! Pipes a script to an SMT solver, one process for each query.

use std::io::{self, Read, Write};
use std::process::{Command, Stdio};

/// The maximum number of bytes read from a solver's output.
const MAX_ANSWER_BYTES: u64 = 16 << 20;

/// An SMT solver, which is run as a program found on the `PATH`.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
#[non_exhaustive]
pub enum Solver {
    /// The program `z3`.
    Z3,
    /// The program `cvc5`.
    Cvc5,
}

#[derive(Debug, PartialEq)]
pub enum Answer {
    Unsat,
    /// The query is satisfiable. Contains the output of the commands that follow `check-sat`.
    Sat(String),
    Unknown,
}

/// Whether to tune the solver for finding a proof (`unsat`) or a model (`sat`).
#[derive(Clone, Copy)]
pub enum Seek {
    Proof,
    Model,
}

impl Solver {
    /// Returns the name of the program.
    pub fn name(self) -> &'static str {
        match self {
            Solver::Z3 => "z3",
            Solver::Cvc5 => "cvc5",
        }
    }

    /// Returns the solver's version, or an error that says how to install it.
    pub fn version(self) -> Result<String, String> {
        let output = self.run(&["--version"], "")?;
        let version = output.split_whitespace().find(|word| word.contains('.'));
        Ok(version.unwrap_or("of an unknown version").to_string())
    }

    /// Runs `script`, `check-sat` and the commands in `then`. The solver's resource limit counts
    /// operations rather than seconds, so the result does not depend on system load.
    pub(crate) fn check(self, script: &str, then: &str, seek: Seek) -> Result<Answer, String> {
        let args: &[&str] = match (self, seek) {
            (Solver::Z3, Seek::Proof) => &["-in", "rlimit=50000000"],
            (Solver::Z3, Seek::Model) => &["-in", "rlimit=50000000", "smt.ematching=false"],
            (Solver::Cvc5, Seek::Proof) => {
                &["--lang=smt2", "--rlimit-per=3000000", "--full-saturate-quant"]
            }
            (Solver::Cvc5, Seek::Model) => {
                &["--lang=smt2", "--rlimit-per=3000000", "--finite-model-find"]
            }
        };
        self.answer(&self.run(args, &format!("{script}(check-sat)\n{then}\n"))?)
    }

    /// Parses the verdict from the first line of the solver's output. A solver may continue after
    /// printing an error, so a verdict on a later line cannot be trusted.
    pub(crate) fn answer(self, output: &str) -> Result<Answer, String> {
        match output.split_once('\n').unwrap_or((output, "")) {
            ("unsat", _) => Ok(Answer::Unsat),
            ("sat", rest) => Ok(Answer::Sat(rest.to_string())),
            ("unknown", _) => Ok(Answer::Unknown),
            (line, _) => Err(format!(
                "{} printed `{line:.200}` in place of a verdict: try another solver or version",
                self.name()
            )),
        }
    }

    fn run(self, args: &[&str], input: &str) -> Result<String, String> {
        let name = self.name();
        pipe(Command::new(name).args(args), input.to_string()).map_err(|error| {
            format!(
                "cannot run the solver `{name}`: {error}. Install it, for example with \
                 `apt-get install {name}`"
            )
        })
    }
}

fn pipe(command: &mut Command, input: String) -> io::Result<String> {
    let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
    let (mut stdin, stdout) = child.stdin.take().zip(child.stdout.take()).expect("both are piped");
    // Ignore write errors: a solver that stops reading its input gives the reason in its output.
    std::thread::spawn(move || _ = stdin.write_all(input.as_bytes()));
    let mut output = String::new();
    let read = stdout.take(MAX_ANSWER_BYTES).read_to_string(&mut output);
    let _ = child.kill(); // the solver has usually exited already
    child.wait()?;
    read.map(|_| output)
}
