//! What the nodes report of themselves: problems, which count in the verdict, and warnings.

use super::Answer;
use super::verdict::{State, Verdict};
use chainring::config::Cluster;
use chainring::status::NodeHealth;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt::{self, Display, Formatter};

/// A node's reply to `CHAINRING STATUS`.
#[derive(Deserialize)]
pub struct Reply<T> {
    #[serde(flatten)]
    status: T,
    #[serde(default)]
    health: NodeHealth,
}

/// The health of each node that answered, by its number.
#[derive(Debug, Default, Serialize)]
pub struct Health(BTreeMap<u32, NodeHealth>);

impl Health {
    /// Takes the health out of the replies, of which there is one for each node of the file.
    pub fn split<T>(cluster: &Cluster, replies: Vec<Answer<Reply<T>>>) -> (Vec<Answer<T>>, Self) {
        let mut all = BTreeMap::new();
        let answers = cluster.nodes.iter().zip(replies).map(|(node, reply)| {
            let Reply { status, health } = reply?;
            all.insert(node.id, health);
            Ok(status)
        });
        (answers.collect(), Health(all))
    }

    /// The verdict with the nodes' problems: degraded at best, if there are any.
    pub fn judged(&self, mut verdict: Verdict) -> Verdict {
        for problem in self.sentences(|health| &health.problems) {
            verdict.state = verdict.state.max(State::Degraded);
            verdict.why += &format!("; {problem}");
        }
        verdict
    }

    /// Each sentence once, behind the nodes that report it.
    fn sentences(&self, of: fn(&NodeHealth) -> &Vec<String>) -> Vec<String> {
        let mut reporters = BTreeMap::<&str, Vec<String>>::new();
        for (node, health) in &self.0 {
            for sentence in of(health) {
                reporters.entry(sentence).or_default().push(node.to_string());
            }
        }
        let said = reporters.into_iter().map(|(sentence, nodes)| {
            let s = if nodes.len() == 1 { "" } else { "s" };
            format!("node{s} {}: {sentence}", nodes.join(", "))
        });
        said.collect()
    }
}

impl Display for Health {
    /// The warnings, each after a line break.
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let warnings = self.sentences(|health| &health.warnings);
        warnings.iter().try_for_each(|warning| write!(f, "\nwarning: {warning}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    fn health(nodes: &[Value]) -> Health {
        let read = |reply: &Value| serde_json::from_value::<Reply<Value>>(reply.clone()).unwrap();
        Health((1..).zip(nodes.iter().map(|reply| read(reply).health)).collect())
    }

    #[test]
    fn a_problem_degrades_the_verdict_and_a_warning_does_not() {
        let verdict = |state| Verdict { state, why: "3 of 3 copies".to_string() };
        let warned = health(&[json!({}), json!({"health": {"warnings": ["it is late"]}})]);
        assert_eq!(warned.judged(verdict(State::Healthy)), verdict(State::Healthy));
        assert_eq!(warned.to_string(), "\nwarning: node 2: it is late");

        let problem = json!({"health": {"problems": ["it is wrong"], "of_a_later_version": 1}});
        let troubled = health(&[problem.clone(), json!({}), problem]);
        let said = troubled.judged(verdict(State::Healthy)).to_string();
        assert_eq!(said, "DEGRADED: 3 of 3 copies; nodes 1, 3: it is wrong");
        assert_eq!(troubled.judged(verdict(State::Down)).state, State::Down);
    }
}
