//! The properties of the connection models, each expressed as an event that must never occur or
//! must be reachable.

use stateright::{Model, Property};

macro_rules! events {
    (always: $($bad:ident $always:literal,)+ ; sometimes: $($good:ident $sometimes:literal,)+) => {
        /// An event produced by a step. It is either a safety violation or a reachability goal.
        #[derive(Clone, Copy, Debug, Eq, Hash, PartialEq)]
        pub(super) enum Event { $($bad,)+ $($good,)+ }

        impl Event {
            pub(super) fn property<M: Model<State: AsRef<[Event]>>>(self) -> Property<M> {
                match self {
                    $(Event::$bad => Property::always($always, |_, state: &M::State| {
                        !state.as_ref().contains(&Event::$bad)
                    }),)+
                    $(Event::$good => Property::sometimes($sometimes, |_, state: &M::State| {
                        state.as_ref().contains(&Event::$good)
                    }),)+
                }
            }
        }
    };
}

events! {
    always:
    ExecutedTwice "at most once",
    Overtaken "in the order sent",
    RefusedWrite "refused is refused",
    WrongReply "a reply is its command's",
    WrongPolicy "a read keeps its policy",
    JobLost "a popped job reaches its client",
    ResentInVain "resending ends",
    Stuck "no dead end",
    FailedInVain "an error has its cause",
    WrongRoute "a run has the right size, route and deadline",
    MessageMissed "an open subscriber misses nothing",
    OldMessage "no message from before SUBSCRIBE",
    Unconfirmed "a subscription waits for no later entry",
    ClosedInVain "a member keeps its subscribers",;
    sometimes:
    AllExecuted "every command is executed",
    Unknown "a write is answered UNKNOWN",
    Resent "a run goes into another batch",
    LateJob "a job arrives after the deadline",
    TimedOut "a blocked pop times out",
    Unsubscribed "a client gets messages and unsubscribes",
    Closed "a subscriber is closed",
}
