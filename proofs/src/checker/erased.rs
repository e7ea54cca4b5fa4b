//! Gives plain models one type, so that stateright's generic checker is compiled only once.

pub mod plain;

use super::explore::Budget;
use super::run::{Options, Report, Search, breadth_first};
use plain::{Draw, Moment, Run};
use stateright::{Expectation, Model, Path, Property};
use std::any::Any;
use std::fmt::{self, Debug, Formatter};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

/// Searches breadth first, up to the first violation of the property `until` or else of any.
pub(crate) fn search(model: Box<dyn Searchable>, until: Option<&'static str>) -> Report {
    let options = Options { search: Search::Breadth, threads: 1, until, ..Options::default() };
    breadth_first(AnyModel::new(model, until), &options)
}

/// Serves stateright's Explorer until the process ends.
fn serve(model: Box<dyn Searchable>, addr: SocketAddr, max_states: usize, draw: Draw) {
    let budget = Budget::new(max_states, model.starts().len());
    AnyModel { served: Some((budget, draw)), ..AnyModel::new(model, None) }.checker().serve(addr);
}

/// Follows a path of action indices, such as `0/3/1`. Returns `None` if there is no such path.
fn follow(model: Box<dyn Searchable>, path: &str) -> Option<Run> {
    let model = AnyModel::new(model, None);
    let mut places = path.split('/').map(|place| place.parse::<usize>().ok());
    let mut state = model.model.starts().into_iter().nth(places.next()??)?;
    let mut moments = vec![Moment { step: None, state: state.clone() }];
    for place in places {
        let action = model.model.enabled(&state).into_iter().nth(place?)?;
        state = model.model.apply(&state, &action)?;
        moments.push(Moment { step: Some(model.format_action(&action)), state: state.clone() });
    }
    Some(model.run(moments))
}

trait Inner: Any + Debug + Send + Sync {}

impl<T: Any + Debug + Send + Sync> Inner for T {}

/// A state or an action of any model. Its `id` is a state's hash, or an action's position.
#[derive(Clone)]
pub(crate) struct Value {
    id: u64,
    inner: Arc<dyn Inner>,
}

impl Value {
    fn of_state(state: impl Inner + Hash) -> Self {
        let mut hasher = DefaultHasher::new();
        state.hash(&mut hasher);
        Value { id: hasher.finish(), inner: Arc::new(state) }
    }

    fn downcast<T: Any>(&self) -> Option<&T> {
        (&*self.inner as &dyn Any).downcast_ref()
    }

    fn get<T: Any>(&self) -> &T {
        self.downcast().expect("a model gets only its own states and actions")
    }
}

impl Debug for Value {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        self.inner.fmt(f)
    }
}

impl Hash for Value {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        self.id.hash(hasher);
    }
}

impl PartialEq for Value {
    fn eq(&self, other: &Self) -> bool {
        self.id == other.id
    }
}

type Condition = Box<dyn Fn(&Value) -> bool + Send + Sync>;

/// The object-safe form of [`Model`].
pub(crate) trait Searchable: Send + Sync {
    fn starts(&self) -> Vec<Value>;
    fn enabled(&self, state: &Value) -> Vec<Value>;
    fn apply(&self, state: &Value, action: &Value) -> Option<Value>;
    fn describe(&self, action: &Value) -> String;
    fn conditions(self: Arc<Self>) -> Vec<(&'static str, Expectation, Condition)>;
}

impl<M: Model + Send + Sync + 'static> Searchable for M
where
    M::State: Debug + Hash + Send + Sync,
    M::Action: Clone + Debug + Send + Sync,
{
    fn starts(&self) -> Vec<Value> {
        self.init_states().into_iter().map(Value::of_state).collect()
    }

    fn enabled(&self, state: &Value) -> Vec<Value> {
        let mut actions = Vec::new();
        self.actions(state.get(), &mut actions);
        (0..).zip(actions).map(|(id, action)| Value { id, inner: Arc::new(action) }).collect()
    }

    fn apply(&self, state: &Value, action: &Value) -> Option<Value> {
        let next = self.next_state(state.get(), action.get::<M::Action>().clone());
        next.filter(|next| self.within_boundary(next)).map(Value::of_state)
    }

    fn describe(&self, action: &Value) -> String {
        self.format_action(action.get())
    }

    fn conditions(self: Arc<Self>) -> Vec<(&'static str, Expectation, Condition)> {
        let erase = |Property { name, expectation, condition }: Property<M>| {
            let model = Arc::clone(&self);
            let holds: Condition = Box::new(move |state| condition(&model, state.get()));
            (name, expectation, holds)
        };
        self.properties().into_iter().map(erase).collect()
    }
}

struct AnyModel {
    model: Arc<dyn Searchable>,
    conditions: Vec<(&'static str, Expectation, Condition)>,
    /// The invariant whose violation ends the search.
    until: Option<usize>,
    is_violated: AtomicBool,
    /// In stateright's Explorer: the limit of its search, and how it shows a run.
    served: Option<(Budget, Draw)>,
}

impl AnyModel {
    fn new(model: Box<dyn Searchable>, until: Option<&str>) -> Self {
        let model = Arc::<dyn Searchable>::from(model);
        let conditions = Arc::clone(&model).conditions();
        let until = conditions.iter().position(|(name, expectation, _)| {
            Some(*name) == until && *expectation == Expectation::Always
        });
        AnyModel { model, conditions, until, is_violated: AtomicBool::new(false), served: None }
    }

    /// Completes a run with the invariants that its last state violates.
    fn run(&self, moments: Vec<Moment>) -> Run {
        let violated = self.conditions.iter().filter(|(_, expectation, holds)| {
            *expectation == Expectation::Always
                && moments.last().is_some_and(|it| !holds(&it.state))
        });
        Run { violated: violated.map(|(name, ..)| *name).collect(), moments }
    }

    fn holds(&self, property: usize, state: &Value) -> bool {
        self.conditions[property].2(state)
    }
}

impl Model for AnyModel {
    type State = Value;
    type Action = Value;

    fn init_states(&self) -> Vec<Value> {
        self.model.starts()
    }

    fn actions(&self, state: &Value, actions: &mut Vec<Value>) {
        actions.extend(self.model.enabled(state));
    }

    fn next_state(&self, state: &Value, action: Value) -> Option<Value> {
        self.model.apply(state, &action)
    }

    fn format_action(&self, action: &Value) -> String {
        self.model.describe(action)
    }

    fn format_step(&self, state: &Value, action: Value) -> Option<String> {
        let after = Moment { step: None, state: self.next_state(state, action)? };
        let changes = after.changes(&Moment { step: None, state: state.clone() });
        Some(format!("What this step has changed:\n{changes}"))
    }

    fn as_svg(&self, path: Path<Value, Value>) -> Option<String> {
        let (mut moments, mut step) = (Vec::new(), None);
        for (state, action) in path.into_vec() {
            moments.push(Moment { step, state });
            step = action.map(|action| self.format_action(&action));
        }
        let (_, draw) = self.served.as_ref()?;
        Some(draw(&self.run(moments)))
    }

    /// Admits no state after the violation. stateright would search over a thousand more.
    fn within_boundary(&self, state: &Value) -> bool {
        if let Some((budget, _)) = &self.served {
            budget.spend();
        }
        let violates = self.until.is_some_and(|property| !self.holds(property, state));
        !self.is_violated.fetch_or(violates, Relaxed)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        // A property's condition is a function pointer, which cannot capture its index.
        macro_rules! indexed {
            ($($index:literal)+) => { &[$(|model, state| model.holds($index, state)),+] };
        }
        let indexed: &[fn(&Self, &Value) -> bool] =
            indexed!(0 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18 19 20 21 22 23);
        let all = self.conditions.iter().enumerate();
        all.map(|(index, (name, expectation, _))| Property {
            name,
            expectation: expectation.clone(),
            condition: indexed[index],
        })
        .collect()
    }
}
