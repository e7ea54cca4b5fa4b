//! `chainring prove`: proves the specifications at any size with an SMT solver.

use crate::lab::spec;
use chainring_spec::{Mutant, Proof, Solver, Specification};
use clap::{Args, ValueEnum};
use std::process::ExitCode;
use std::time::Instant;

/// What to prove, and with which solver.
#[derive(Args, Debug)]
pub struct ProveArgs {
    /// The specification: chain, coordinators, ring, purge, slots, recent or copy. [default: all]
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
    let solver = match args.solver {
        SolverName::Z3 => Solver::Z3,
        SolverName::Cvc5 => Solver::Cvc5,
    };
    say!("solver: {} {}", solver.name(), solver.version()?);
    let passed = if args.mutants {
        run_mutants(specifications, solver)?
    } else {
        run_proofs(specifications, solver, args.without.as_deref())?
    };
    Ok(if passed { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

fn run_proofs(
    all: &[Specification],
    solver: Solver,
    without: Option<&str>,
) -> Result<bool, String> {
    let mut passed = true;
    for specification in all {
        let (name, start) = (specification.name(), Instant::now());
        let proof = specification.prove(solver, without)?;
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
        }
    }
    if passed {
        say!("The named claims hold of the specifications at any size, under their axioms.");
        say!("Linearizability follows from them by an argument on paper: see docs/proofs.md.");
        say!("The code is not proved: `check` and `replay` compare its steps with these.");
    }
    Ok(passed)
}

fn run_mutants(all: &[Specification], solver: Solver) -> Result<bool, String> {
    let [mut broken, mut unproved, mut needless, mut failed] = [0; 4];
    for specification in all {
        for rule in specification.rules() {
            let mutant = specification.mutant(solver, rule)?;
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
