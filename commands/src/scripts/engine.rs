//! Compiles and runs scripts.
//!
//! A new Lua state takes far longer to make than a small script takes to run, so each thread keeps
//! one, with the scripts that it has compiled. But the memory that a script needs there depends on
//! earlier scripts: Lua shares equal strings, and keeps its stacks at the size that they had.
//!
//! So a script first runs in the thread's state with a small budget. If that suffices, the full
//! budget would have sufficed in a new state. If not, the script runs again in a new state, whose
//! verdict depends on nothing else. The second attempt gets the recorded replies to the commands
//! that the first one called, so that no command runs twice.
//!
//! Each library of functions has a state of its own, in which its top level is the first code to
//! run. So its [`Snapshot`] depends on the library alone. A call pays no steps for taking it, and
//! so has the same verdict whether or not the thread had kept the state.
//!
//! Lua's collector is always stopped, and garbage is collected only by explicit calls: between
//! scripts, and by the meter. Neither happens while a chunk is compiled, when a collection could
//! free the chunk's name (CVE-2025-49844).

use super::budget::{Budget, HOOK_INTERVAL, SMALL_MEMORY, earned_by_words};
use super::cache::{CACHE_BYTES, Cache};
use super::direct::Server;
use super::json_settings::Settings;
use super::meter::{Stop, Timer};
use super::native::{Call, Outcome, SCRIPT, State};
use super::sandbox::Sandbox;
use super::session::{Functions, Journal, Registered};
use super::snapshot::Snapshot;
use super::{Arguments, convert, source};
use crate::interrupts::Interrupt;
use crate::limits::Limits;
use crate::reply::Reply;
use mlua::chunk::ChunkMode;
use mlua::{Function, Lua, LuaOptions, MultiValue, RegistryKey, StdLib, Value};
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;

/// The least garbage that [`collect_garbage`] collects, and the most that a script leaves behind.
const LEAST_GARBAGE_BYTES: usize = 128 << 10;
const GARBAGE_BYTES: usize = 1 << 20;

// All that a first attempt can take over from earlier scripts fits into the full budget.
const _: () = assert!(CACHE_BYTES + GARBAGE_BYTES + SMALL_MEMORY < Limits::FIXED.script_bytes / 2);

const UNREGISTERED: Reply = Reply::error("ERR the library no longer registers this function");

thread_local! {
    static KEPT: Cell<Option<Box<Engine>>> = const { Cell::new(None) };
    static LIBRARIES: RefCell<Cache<Box<Engine>>> = const { RefCell::new(Cache::new()) };
}

/// What to run of some code.
#[derive(Clone, Copy)]
pub(crate) enum Start<'a> {
    Script,
    /// The reply has the name, the description and the flags of each function that it registers.
    Library,
    /// One function of the library.
    Function {
        name: &'a [u8],
        flags: u8,
    },
}

/// A script and its inputs.
pub(super) struct Job<'a> {
    pub sha: [u8; 40],
    pub body: &'a [u8],
    pub start: Start<'a>,
    pub inputs: Arguments<'a>,
    /// For `math.random`.
    pub seed: u64,
    pub budget: Budget,
    /// Whether it gets no second attempt.
    pub is_brief: bool,
    /// How much the states of libraries may keep, in all threads together.
    pub library_bytes: usize,
}

/// The reply, which may be the script's own error, and the steps that it took.
pub(super) type Verdict = Result<(Reply, usize), Stop>;

pub(super) fn run(job: &Job, timer: &mut Option<Timer>, server: &mut Server) -> Verdict {
    let mut journal = Journal::default();
    let is_function = matches!(job.start, Start::Function { .. });
    let mut engine = match is_function {
        true => take_library(job).map_or_else(|| Engine::of_library(job, timer), Ok)?,
        false => KEPT.take().unwrap_or_else(Engine::new),
    };
    let has_snapshot = engine.snapshot.is_some();
    let verdict = engine.attempt(job, job.budget.small(), (timer, &mut journal), server);
    match verdict {
        Err(Stop::Panic(_)) => {}
        Err(_) if engine.sandbox.has_resumed() => {}
        _ if is_function => keep_library(job, engine),
        _ => KEPT.set(engine.tidied(GARBAGE_BYTES)),
    }
    if !matches!(verdict, Err(Stop::Steps | Stop::Memory | Stop::Values)) {
        return verdict;
    }
    if job.is_brief {
        return Err(Stop::Interrupt(Interrupt::NotBrief));
    }
    journal.is_closed = true;
    let mut engine = if has_snapshot { Engine::of_library(job, timer)? } else { Engine::new() };
    let verdict = engine.attempt(job, job.budget, (timer, &mut journal), server)?;
    if journal.requests.is_empty() { Ok(verdict) } else { Err(Stop::Diverged) }
}

fn take_library(job: &Job) -> Option<Box<Engine>> {
    LIBRARIES.with_borrow_mut(|all| all.take(&job.sha)).filter(|it| it.find(job).is_some())
}

fn keep_library(job: &Job, engine: Box<Engine>) {
    let garbage = engine.live_bytes.min(GARBAGE_BYTES);
    let Some(engine) = engine.tidied(garbage) else { return };
    let bytes = engine.lua.used_memory() + engine.body_bytes;
    LIBRARIES.with_borrow_mut(|all| {
        all.evict(bytes, job.library_bytes, job.seed);
        all.put(job.sha, engine, bytes);
    });
}

/// Collects the garbage of this thread's scripts early, while the caller has to wait anyway.
#[doc(hidden)]
pub fn collect_garbage() {
    if let Some(engine) = KEPT.take() {
        let garbage = LEAST_GARBAGE_BYTES.max(engine.live_bytes / 2);
        KEPT.set(engine.tidied(garbage));
    }
}

/// Compiles a script in a state of its own. The error is the text of a reply.
pub(super) fn check(body: &[u8]) -> Result<(), String> {
    compile(&new_state(StdLib::NONE), body).map(drop)
}

fn new_state(libraries: StdLib) -> Lua {
    let lua = Lua::new_with(libraries, LuaOptions::new()).expect("the libraries are safe ones");
    lua.gc_stop();
    lua
}

fn compile(lua: &Lua, body: &[u8]) -> Result<Function, String> {
    let chunk = lua.load(source::code(body)?).set_name(SCRIPT).set_mode(ChunkMode::Text);
    chunk.into_function().map_err(|error| {
        let why = match error {
            mlua::Error::SyntaxError { message, .. } => message,
            other => other.to_string(),
        };
        format!("ERR Error compiling script (new function): {why}")
    })
}

/// A Lua state with its sandbox.
struct Engine {
    sandbox: Sandbox,
    /// Compiled scripts and their bodies. Two bodies can have one SHA-1.
    scripts: BTreeMap<[u8; 40], (RegistryKey, Box<[u8]>)>,
    body_bytes: usize,
    /// Without one, each call of a function runs the top level of its library.
    snapshot: Option<Snapshot>,
    /// The state's memory after the last collection.
    live_bytes: usize,
    state: Rc<State>,
    lua: Lua,
}

impl Engine {
    fn new() -> Box<Engine> {
        let lua = new_state(StdLib::TABLE | StdLib::STRING | StdLib::MATH);
        let state = Rc::new(State::new(&lua).expect("Lua has pcall"));
        let sandbox = Sandbox::new(&lua, &state).expect("the sandbox does not depend on input");
        let live_bytes = lua.used_memory();
        Box::new(Engine {
            sandbox,
            scripts: BTreeMap::new(),
            body_bytes: 0,
            snapshot: None,
            live_bytes,
            state,
            lua,
        })
    }

    /// Makes the state of a library, with a snapshot if there can be one.
    fn of_library(job: &Job, timer: &mut Option<Timer>) -> Result<Box<Engine>, Stop> {
        /// No use of `math.random` leaves its generator in this state.
        const UNUSED: u64 = u64::MAX;
        let mut engine = Engine::new();
        let Ok(Ok(code)) = engine.compiled(job) else { return Ok(engine) };
        let (lua, state) = (&engine.lua, &engine.state);
        state.meter.start(lua, job.budget.for_snapshot(), timer.take());
        state.random.set(UNUSED);
        let call = Call { lua, state, args: MultiValue::new() };
        let functions = engine.begin(&call, (&[], &[])).and_then(|()| engine.load(&call, code));
        let has_only_lua_state = !state.session.take().resp3
            && state.random.get() == UNUSED
            && state.json.get() == Settings::default()
            && state.shown.borrow().is_none();
        state.forget_script();
        let stop;
        (stop, *timer) = state.meter.finish();
        engine.snapshot = match (stop, functions) {
            (Some(stop @ (Stop::Interrupt(_) | Stop::Panic(_))), _) => return Err(stop),
            (Some(_), _) if engine.sandbox.has_resumed() => return Ok(Engine::new()),
            (None, Ok(Ok(functions))) if has_only_lua_state => {
                Snapshot::take(lua, &engine.sandbox, functions).map_err(|_| Stop::Values)?
            }
            _ => None,
        };
        // The top level may have grown the call stack beyond what a first attempt can. Each
        // collection halves it.
        for _ in 0..3 {
            super::garbage::collect(&engine.lua).map_err(|_| Stop::Memory)?;
        }
        engine.live_bytes = engine.lua.used_memory();
        Ok(engine)
    }

    /// Collects more than `garbage` bytes of garbage, and drops a state that has grown too large.
    fn tidied(mut self: Box<Self>, garbage: usize) -> Option<Box<Self>> {
        if self.lua.used_memory() > self.live_bytes + garbage {
            super::garbage::collect(&self.lua).ok()?;
            self.live_bytes = self.lua.used_memory();
        }
        (self.live_bytes + self.body_bytes <= CACHE_BYTES).then_some(self)
    }

    fn find(&self, job: &Job) -> Option<&RegistryKey> {
        self.scripts.get(&job.sha).filter(|(_, body)| **body == *job.body).map(|(key, _)| key)
    }

    fn compiled(&mut self, job: &Job) -> mlua::Result<Result<Function, String>> {
        if let Some(key) = self.find(job) {
            return self.lua.registry_value(key).map(Ok);
        }
        let compiled = compile(&self.lua, job.body);
        if let Ok(function) = &compiled {
            function.set_environment(self.sandbox.environment.clone())?;
            self.scripts
                .insert(job.sha, (self.lua.create_registry_value(function)?, job.body.into()));
            self.body_bytes += job.body.len();
        }
        Ok(compiled)
    }

    fn attempt(
        &mut self,
        job: &Job,
        budget: Budget,
        (timer, journal): (&mut Option<Timer>, &mut Journal),
        server: &mut Server,
    ) -> Verdict {
        let (function, steps) = match (&self.snapshot, job.start) {
            (Some(snapshot), Start::Function { name, .. }) => {
                match snapshot.restore(&self.lua, name).map_err(|_| Stop::Values)? {
                    (Some(function), steps) => (function, steps),
                    (None, steps) => return Ok((UNREGISTERED, steps)),
                }
            }
            _ => match self.compiled(job).map_err(|_| Stop::Values)? {
                Ok(function) => (function, 0),
                Err(text) => return Ok((Reply::Error(text.into()), job.body.len())),
            },
        };
        let (lua, state) = (&self.lua, &self.state);
        state.meter.start(lua, budget, timer.take());
        state.meter.earn(earned_by_words(job.inputs.0) + earned_by_words(job.inputs.1));
        state.session.borrow_mut().journal = std::mem::take(journal);
        state.random.set(job.seed);
        let call = Call { lua, state, args: MultiValue::new() };
        let reply = state.bridge.lend(server, || self.execute(&call, job, function));
        let reply = reply.map_err(|fail| call.stop_for(fail));
        state.forget_script();
        *journal = state.session.take().journal;
        let stop;
        (stop, *timer) = state.meter.finish();
        match (stop, reply) {
            (None, Ok(reply)) => Ok((reply, steps + state.meter.steps_taken())),
            (stop, _) => Err(stop.unwrap_or(Stop::Values)),
        }
    }

    /// Runs the job's code or, with a snapshot, the function that was restored from it.
    fn execute(&self, call: &Call, job: &Job, mut function: Function) -> Outcome<Reply> {
        self.begin(call, job.inputs)?;
        let name = match job.start {
            Start::Script => &job.sha[..],
            Start::Library => return Ok(self.load(call, function)?.map_or_else(|it| it, describe)),
            Start::Function { name, .. } => {
                if self.snapshot.is_none() {
                    let all = self.load(call, function)?;
                    function = match all.map(|mut all| all.remove(&name.to_ascii_lowercase())) {
                        Ok(Some(found)) => found.callback,
                        Ok(None) => return Ok(UNREGISTERED),
                        Err(reply) => return Ok(reply),
                    };
                }
                let input = |name| self.sandbox.globals.raw_get::<Value>(name);
                function = self.sandbox.bind.call((function, input("KEYS")?, input("ARGV")?))?;
                name
            }
        };
        let (is_ok, value) = self.protected(function)?;
        if is_ok { convert::to_reply(call, &value) } else { convert::failure(call, &value, name) }
    }

    /// Starts to count instructions, and sets `KEYS` and `ARGV`.
    fn begin(&self, call: &Call, (keys, arguments): Arguments) -> Outcome<()> {
        self.state.meter.check_time()?;
        self.state.count_instructions(&self.lua, HOOK_INTERVAL)?;
        for (name, words) in self.sandbox.inputs.iter().zip([keys, arguments]) {
            let list = call.new_list(words.len())?;
            for (place, word) in (1..).zip(words) {
                call.set_text(&list, place, word)?;
            }
            self.sandbox.globals.raw_set(name, list)?;
        }
        Ok(())
    }

    /// Runs a library's top level. Returns its functions, or the reply to its error.
    fn load(&self, call: &Call, code: Function) -> Outcome<Result<Functions, Reply>> {
        self.state.session.borrow_mut().registered = Some(Functions::new());
        if let (false, error) = self.protected(code)? {
            return convert::failure(call, &error, b"library").map(Err);
        }
        Ok(Ok(self.state.session.borrow_mut().registered.take().unwrap_or_default()))
    }

    /// Calls a function within the limit on memory, and catches its error.
    fn protected(&self, function: Function) -> mlua::Result<(bool, Value)> {
        self.lua.set_memory_limit(self.state.meter.memory_limit())?;
        let result = self.sandbox.xpcall.call((function, &self.sandbox.handler));
        self.lua.set_memory_limit(0).and(result)
    }
}

fn describe(functions: Functions) -> Reply {
    let fields = |it: Registered| {
        [Reply::bulk(it.name), Reply::bulk_or_nil(it.description), Reply::count(it.flags)]
    };
    Reply::Array(functions.into_values().flat_map(fields).collect())
}
