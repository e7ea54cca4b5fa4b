//! What a command's row says about it beyond Redis's flags.

/// A property for which some code treats a command specially. See [`Spec::has`](crate::Spec::has).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Fact {
    /// A ring's register can execute it.
    OnRegister,
    /// A ring's node answers it, although no register can.
    OnRingNode,
    /// An export sends it to size keys, so a source's statistics do not show that clients need it.
    SentByExport,
    /// It runs a script that is no stored function.
    Evaluates,
    /// It names its script by the SHA-1.
    TakesSha,
    /// It runs a stored function.
    CallsFunction,
    /// The script or function that it runs may not write.
    ReadOnlyScript,
    /// It ends running scripts.
    KillsScripts,
    /// It deletes all libraries of functions.
    FlushesFunctions,
    /// It takes all keys out of a database.
    FlushesKeys,
    /// Its reply depends on all keys of a database, and so on all chains.
    ReadsAllKeys,
    /// It returns any key of a database, which any chain may have.
    PicksKey,
    /// It may use keys that it does not name, so the replica needs the user's key patterns.
    FindsKeys,
    /// It only reads unless it has a second key.
    OptionalDestination,
    /// An argument holds a whole key, and so may be longer than a value.
    TakesPayload,
    /// Its writes are those of an import, not of a client.
    Imports,
    /// Its reply is the strings of its keys, so their sizes predict its size.
    ReturnsStrings,
    /// It can be split into one `GET` for each key.
    GetsEach,
    /// It can be split into one `EXISTS` for each key.
    CountsEach,
    /// It can be split into one `SET` for each key.
    SetsEach,
    /// It can be split into one `DEL` for each key.
    DeletesEach,
    /// It sets all of its keys or none, so it can be split once it is known to have succeeded.
    SetsAllOrNone,
    /// It pushes to a list that may be absent, on which a blocked move may be waiting.
    Pushes,
    /// It blocks on its first key only, and moves an element to its second.
    BlockingMove,
    /// It may wait for entries of streams, and leaves them to other readers too.
    ReadsStreams,
    /// It reads streams for a consumer group, and waits only with the option `BLOCK`.
    ReadsInGroup,
    /// It publishes to an ordinary channel.
    Publishes,
    /// It publishes to a shard channel, which `COMMAND` lists as a key.
    PublishesToShard,
    /// It selects the database of the commands that follow.
    Selects,
    /// It asks about replication, so the client's node answers it even in a transaction.
    AwaitsReplicas,
    /// It only reads the libraries of functions, although Redis does not call it read-only.
    ReadsFunctions,
}
