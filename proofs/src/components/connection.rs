//! Lists the models of [client connections](crate::front::connection).

mod session;

use crate::front::connection::{MUTANTS, SYSTEMS, System};
use chainring_model::internal::{Rule, Rules};

/// Returns the models with their mutants.
pub(super) fn systems() -> Vec<super::System> {
    let describe = |system: &'static System| {
        let mutants = MUTANTS.iter().filter(|mutant| mutant.system.name == system.name);
        let mutants = Vec::from_iter(mutants.map(|it| (it.name, it.rule, it.property())));
        let build = |rule: Option<Rule>| system.model(Rules::from(rule));
        super::System::new(system.name, system.configuration, build, &mutants)
    };
    SYSTEMS.map(describe).into_iter().chain([session::system()]).collect()
}
