//! `chainring prove`: proves the specifications at any size with an SMT solver.

use crate::cli::common::output;
use crate::lab::draw::{self, states};
use crate::lab::{spec, waiting};
use chainring_spec::{Mutant, Proof, Solver, Specification};
use clap::{Args, ValueEnum};
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Instant;

/// What to prove, and with which solver.
#[derive(Args, Debug)]
pub struct ProveArgs {
    /// The specification: chain, coordinators, ring, purge, slots, recent, copy, moves or routes.
    /// [default: all]
    name: Option<String>,
    /// The solver, which has to be on the PATH.
    #[arg(long, value_enum, default_value = "z3")]
    solver: SolverName,
    /// Drop each rule in turn instead. The exit code is 0 if the proof fails without each, except
    /// for the rules that are listed as not needed.
    #[arg(long)]
    mutants: bool,
    /// Try the proof without this rule, and show where it fails. --mutants prints the names.
    #[arg(long, value_name = "RULE", requires = "name", conflicts_with = "mutants")]
    without: Option<String>,
    /// If the proof fails, write a page with a picture of the solver's state to this file.
    #[arg(long, value_name = "FILE", requires = "name", conflicts_with = "mutants")]
    out: Option<PathBuf>,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum SolverName {
    Z3,
    Cvc5,
}

/// Runs the proofs or the mutants, and succeeds only if all pass.
pub fn prove(args: &ProveArgs) -> Result<ExitCode, String> {
    let specifications = match &args.name {
        Some(name) => std::slice::from_ref(spec::named(name)?),
        None => Specification::all(),
    };
    args.out.as_deref().map(draw::check_is_page).transpose()?;
    let solver = match args.solver {
        SolverName::Z3 => Solver::Z3,
        SolverName::Cvc5 => Solver::Cvc5,
    };
    say!("solver: {} {}", solver.name(), solver.version()?);
    let passed = if args.mutants {
        run_mutants(specifications, solver)?
    } else {
        run_proofs(specifications, solver, args)?
    };
    Ok(if passed { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

fn run_proofs(all: &[Specification], solver: Solver, args: &ProveArgs) -> Result<bool, String> {
    let mut passed = true;
    for specification in all {
        let (name, start) = (specification.name(), Instant::now());
        let prove = || specification.prove_or_refute(solver, args.without.as_deref());
        let (proof, refutation) = waiting::during(&format!("proving {name}"), prove)?;
        if let Proof::Proved(_) = proof {
            say!("ok    {name}: {proof} in {:.1} s", start.elapsed().as_secs_f64());
            let sentence = |name| specification.sentence(name).unwrap_or_default();
            say!("      {}", sentence(name));
            for claim in specification.claims() {
                say!("        {claim}: {}", sentence(claim));
            }
        } else {
            say!("FAIL  {name}: {proof}");
            passed = false;
            match (refutation, &args.out) {
                (Some(refutation), Some(out)) => {
                    let without = args.without.as_ref().map(|rule| format!(" without “{rule}”"));
                    let text = format!("{name}{}: {proof}", without.unwrap_or_default());
                    let verdict = text.lines().next().unwrap_or_default();
                    output::write(out, states::of_refutation(specification, verdict, &refutation))?;
                    say!("\nThe picture is in {}.", out.display());
                }
                (Some(_), None) => say!("\nFor a picture, prove `{name}` with `--out proof.html`."),
                (None, _) => {}
            }
        }
    }
    if passed {
        say_what_holds(all);
    }
    Ok(passed)
}

fn say_what_holds(proved: &[Specification]) {
    say!();
    say!(
        "These claims hold of the specifications for any number of nodes, operations and crashes,"
    );
    say!("given their axioms, such as that two majorities meet.");
    for (name, subject) in [("chain", "a chain"), ("ring", "each key of a ring")] {
        if proved.iter().any(|specification| specification.name() == name) {
            say!("By an argument on paper, {subject} is then linearizable: it acts like one copy.");
        }
    }
    say!("The code is not proved: `check` and `replay` compare its steps with the specifications.");
    say!("docs/proofs.md says what else is trusted, and what is not proved.");
}

fn run_mutants(all: &[Specification], solver: Solver) -> Result<bool, String> {
    let [mut broken, mut unproved, mut needless, mut failed] = [0; 4];
    for specification in all {
        for rule in specification.rules() {
            let doing = format!("proving {} without `{rule}`", specification.name());
            let mutant = waiting::during(&doing, || specification.mutant(solver, rule))?;
            let (mark, count) = match mutant {
                Mutant::Unsafe(_) => ("ok", &mut broken),
                Mutant::Unproved(_) => ("ok", &mut unproved),
                Mutant::NotNeeded(_) => ("ok", &mut needless),
                _ => ("FAIL", &mut failed),
            };
            *count += 1;
            say!("{mark:4}  {} without `{rule}`: {mutant}", specification.name());
        }
    }
    say!(
        "{broken} break a claim, {unproved} break only the proof, {needless} are not needed, \
         {failed} failed"
    );
    Ok(failed == 0)
}
