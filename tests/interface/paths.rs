//! The paths of earlier releases that the `compat` modules bring back. If one goes, the tests do
//! not compile.

#![expect(unused_imports, reason = "to name them is the test")]

use chainring::{
    Order as _, clock as _, codec as _, disk as _, driver as _, shard as _, store as _,
    transport as _, whole as _,
};
use chainring::{gateway::shard as _, links as _, ports as _, stores as _, trace as _};
use chainring_proofs::checked::{Checked as _, CheckedState as _, Pruning as _};
use chainring_proofs::council::{
    Council as _, CouncilActor as _, CouncilModel as _, CouncilStore as _,
};
use chainring_proofs::drive::{Drive as _, names as _, show as _};
use chainring_proofs::graph::{CAN_FINISH as _, Graph as _, run as _};
use chainring_proofs::invariants::{
    Reached as _, agreement as _, at_most_once as _, bounded as _, durable as _,
    epochs_advance as _, finish as _, handover as _, held as _, in_process_requests as _,
    incarnations_grow as _, linearizable as _, of_chain as _, one_view as _, refused as _,
    retained as _, stable as _, update_propagation as _,
};
use chainring_proofs::membership::{
    Lives as _, MemberActor as _, MemberStore as _, Membership as _, Met as _,
};
use chainring_proofs::possible::Possible as _;
use chainring_proofs::ring::names as _;
use chainring_proofs::run::{
    Options as _, Progress as _, Report as _, Search as _, Trace as _, Verdict as _, run as _,
};
use chainring_proofs::shared::{Mix as _, Share as _, Shared as _};
use chainring_proofs::simulate::{
    Failure as _, Options as _, Progress as _, Report as _, Simulation as _,
};
use chainring_proofs::system::{
    Deed as _, DeedOf as _, Parcel as _, Parcels as _, Part as _, System as _, deeds as _,
    opened as _,
};
use chainring_proofs::torn::Order as _;
use chainring_proofs::world::{
    ChainModel as _, Member as _, ProofActor as _, ProofStore as _, Sight as _, System as _,
    World as _, chain as _, decided as _, finished as _, installed as _, members as _,
    messages as _, newest as _, teachings as _, views as _,
};
use chainring_runtime::store::StoreFailed as _;
