use super::*;

pub fn ids(nodes: &[usize]) -> BTreeSet<Id> {
    nodes.iter().copied().map(Id::from).collect()
}

pub fn leave(node: usize) -> Goal {
    Goal::Leave(node.into())
}

pub fn seat(wanted: &[usize], members: &[usize]) -> Goal {
    Goal::Coordinators { wanted: ids(wanted), members: ids(members) }
}

fn basis(epoch: u64, change: Option<&[usize]>) -> Basis {
    Basis { epoch, coordinators: ids(&[1, 2]), change: change.map(ids) }
}

pub fn begin(id: u64, chain: u32, epoch: u64, goal: Goal) -> Update {
    Update::Begin(Operation { id, chain, goal, stage: Stage::Begun }, basis(epoch, None))
}

pub fn after(updates: &[Update]) -> Operations {
    let mut operations = Operations::default();
    updates.iter().for_each(|update| operations.apply(update, &BTreeSet::new()));
    operations
}

fn ended(outcome: Outcome) -> Option<Standing> {
    Some(Standing::Ended(outcome))
}

const BEGUN: Option<Standing> = Some(Standing::Running(Stage::Begun));

#[test]
fn an_equal_command_joins_and_a_rival_one_replaces() {
    let operations = after(&[
        begin(1, 1, 5, leave(1)),
        begin(2, 1, 5, leave(2)),
        begin(3, 1, 5, leave(1)),
        begin(4, 1, 5, seat(&[1], &[])),
        begin(5, 2, 5, seat(&[7], &[])),
        begin(6, 1, 5, seat(&[2], &[])),
        begin(7, 1, 5, Goal::Stay(2.into())),
        begin(2, 1, 5, leave(2)),
    ]);
    let replaced = || ended(Outcome::Replaced);
    let expected = [BEGUN, replaced(), BEGUN, replaced(), BEGUN, BEGUN, BEGUN, None];
    assert_eq!([1, 2, 3, 4, 5, 6, 7, 8].map(|id| operations.standing(id)), expected);
    assert_eq!(Vec::from_iter(operations.running.iter().map(|it| it.id)), [1, 5, 6, 7]);
}

#[test]
fn no_step_is_taken_on_a_view_that_an_agreed_change_may_follow() {
    let done = |id, epoch| Update::Advance(id, basis(epoch, None), Step::End(Outcome::Done));
    let mut updates = vec![begin(1, 1, 5, leave(1)), begin(2, 1, 3, leave(2)), done(2, 4)];
    assert_eq!(after(&updates).standing(2), BEGUN);
    assert!(!after(&updates).is_changed_by(&done(9, 5)));

    updates.push(Update::Advance(2, basis(5, Some(&[1])), Step::Enter(Stage::Told)));
    updates.extend([begin(3, 1, 5, leave(2)), begin(4, 1, 5, leave(3)), done(1, 5)]);
    let operations = after(&updates);
    let told = Some(Standing::Running(Stage::Told));
    assert_eq!([1, 3].map(|id| operations.standing(id)), [BEGUN, told]);
    assert_eq!(operations.views[&1], basis(5, Some(&[1])));

    updates.push(done(2, 6));
    assert_eq!(after(&updates).standing(3), ended(Outcome::Done));
    assert_eq!(after(&updates).views[&1], basis(6, None));
}

#[test]
fn a_removed_node_ends_its_operations_and_a_removed_chain_leaves_no_view() {
    let mut operations = after(&[begin(1, 2, 9, leave(1)), begin(2, 2, 9, seat(&[2, 3], &[]))]);
    operations.apply(&begin(3, 2, 9, leave(4)), &ids(&[2, 4]));
    let removed = |node: usize| ended(Outcome::Removed(node.into()));
    assert_eq!([1, 2, 3].map(|id| operations.standing(id)), [BEGUN, removed(2), removed(4)]);
    assert!(!operations.is_current(2, 1));
    operations.drop_removed(&ids(&[1, 2, 4]));
    assert!(operations.is_current(2, 1) && operations.running.is_empty());
}

#[test]
fn one_task_runs_at_a_time_and_each_step_follows_the_last() {
    let step =
        |id, steps, byte, is_last| Update::AdvanceTask { id, steps, progress: vec![byte], is_last };
    let mut updates =
        Vec::from([(1, 7), (2, 7), (3, 8)].map(|it| Update::BeginTask(it.0, vec![it.1])));
    updates.extend([step(1, 0, 10, false), step(1, 0, 11, false), step(2, 1, 12, false)]);
    updates.push(Update::CancelTask(2));
    let operations = after(&updates);
    let running = || Some(Standing::Task(vec![10]));
    let expected = [running(), running(), ended(Outcome::Busy)];
    assert_eq!([1, 2, 3].map(|id| operations.standing(id)), expected);
    assert!(!operations.task.unwrap().is_cancelled);

    updates.extend([Update::CancelTask(1), Update::CancelTask(1), step(1, 1, 13, true)]);
    updates.extend([Update::BeginTask(4, vec![7]), step(1, 2, 14, true)]);
    updates.push(Update::BeginTask(1, vec![7]));
    let operations = after(&updates);
    let expected = [ended(Outcome::Task(vec![14])), ended(Outcome::Busy)];
    assert_eq!([2, 4].map(|id| operations.standing(id)), expected);
    assert_eq!(operations.task, None);
}

#[test]
fn the_last_32_outcomes_are_kept() {
    let operations =
        after(&Vec::from_iter((0..34).map(|id| Update::BeginTask(id, vec![id as u8]))));
    let busy = || ended(Outcome::Busy);
    assert_eq!([1, 2, 33].map(|id| operations.standing(id)), [None, busy(), busy()]);
}

#[test]
fn earlier_tasks_keep_at_most_4_kib() {
    let mut updates = vec![Update::BeginTask(1, vec![1]), Update::BeginTask(0, vec![2])];
    for (id, bytes) in [(1, 1), (2, 4095), (3, 1), (4, 9000)] {
        let end = Update::AdvanceTask { id, steps: 0, progress: vec![0; bytes], is_last: true };
        updates.extend([Update::BeginTask(id, vec![1]), end]);
    }
    assert_eq!(Vec::from_iter(after(&updates).ended.iter().map(|it| it.0)), [0, 2, 3, 4]);
}
