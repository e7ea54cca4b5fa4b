//! Gives plain models one type, so that stateright's generic checker is compiled only once.

use super::run::{Options, Report, Search, breadth_first};
use stateright::{Expectation, Model, Property};
use std::any::Any;
use std::fmt::Debug;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

/// Searches breadth first, up to the first violation of the property `until` or else of any.
pub(crate) fn search(model: Box<dyn Searchable>, until: Option<&'static str>) -> Report {
    let options = Options { search: Search::Breadth, threads: 1, until, ..Options::default() };
    breadth_first(Erased::new(model, until), &options)
}

/// A state or an action of any model. Its `id` is a state's hash, or an action's position.
#[derive(Clone, Debug)]
pub(crate) struct Value {
    id: u64,
    inner: Arc<dyn Any + Send + Sync>,
}

impl Value {
    fn of_state(state: impl Any + Hash + Send + Sync) -> Self {
        let mut hasher = DefaultHasher::new();
        state.hash(&mut hasher);
        Value { id: hasher.finish(), inner: Arc::new(state) }
    }

    fn get<T: Any>(&self) -> &T {
        self.inner.downcast_ref().expect("a model gets only its own states and actions")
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
    M::State: Hash + Send + Sync,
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

struct Erased {
    model: Arc<dyn Searchable>,
    conditions: Vec<(&'static str, Expectation, Condition)>,
    /// The invariant whose violation ends the search.
    until: Option<usize>,
    is_violated: AtomicBool,
}

impl Erased {
    fn new(model: Box<dyn Searchable>, until: Option<&str>) -> Self {
        let model = Arc::<dyn Searchable>::from(model);
        let conditions = Arc::clone(&model).conditions();
        let until = conditions.iter().position(|(name, expectation, _)| {
            Some(*name) == until && *expectation == Expectation::Always
        });
        Erased { model, conditions, until, is_violated: AtomicBool::new(false) }
    }

    fn holds(&self, property: usize, state: &Value) -> bool {
        self.conditions[property].2(state)
    }
}

impl Model for Erased {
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

    /// Admits no state after the violation. stateright would search over a thousand more.
    fn within_boundary(&self, state: &Value) -> bool {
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
