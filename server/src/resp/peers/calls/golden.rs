//! Pins the bytes of requests and responses between nodes.

use super::{Change, Packet, Page, Place, Request, Response, join_messages};
use crate::golden::{Lines, variants};
use crate::resp::topic::Topic;
use chainring_model::front::backlog::Backlog;
use chainring_runtime::codec::encode;
use serde::Serialize;

fn bytes(sample: &impl Serialize) -> Vec<u8> {
    encode(sample).expect("samples are short")
}

#[test]
fn bytes_are_what_they_were() {
    let (mut lines, place) = (Lines::default(), Place { index: 300, offset: 5 });
    variants! { lines.add(bytes), Packet as "Packet",
        Request: Of::Request(70_000, Request::End);
        Response: Of::Response(70_000, Response::Gone);
        Early: Of::Early(Change::Nothing);
        Written: Of::Written(vec![("row".into(), true)]);
    }
    variants! { lines.add(bytes), Request as "Request",
        Kill: Of::Kill;
        Update: Of::Update { number: Some(300), changes: vec![Change::Nothing] };
        CatchUp: Of::CatchUp;
        End: Of::End;
        Read: Of::Read(place);
        Changes: Of::Changes(Some(300));
        Watch: Of::Watch(vec!["row".into()]);
    }
    variants! { lines.add(bytes), Response as "Response",
        Killed: Of::Killed { was_busy: true };
        Done: Of::Done;
        BeginAt: Of::BeginAt(300);
        End: Of::End(300);
        Page: Of::Page { page: Page { bytes: "page".into(), next: place }, is_current: true };
        Gone: Of::Gone;
        Changes: Of::Changes { last: 300, changes: "changes".into() };
    }
    variants! { lines.add(bytes), Change as "Change",
        Nothing: Of::Nothing;
        Subscribers: Of::Subscribers { topic: Topic::Shard, name: "news".into(), count: 300 };
        Scripts: Of::Scripts { flushes: 300, script: Some("return 1".into()) };
        Cursor: Of::Cursor { used: 300, next: Some((70_000, 5, Some("key".into()))) };
    }
    variants! { lines.add(bytes), Topic as "Topic",
        Channel: Of::Channel;
        Pattern: Of::Pattern;
        Shard: Of::Shard;
    }
    let mut backlog = Backlog::<100>::default();
    backlog.push(1, join_messages(&["one".into(), "other".into()]));
    lines.add("Page", &bytes(&backlog.read(Place::after(0), 100).unwrap()));
    lines.assert_pinned("calls");
}
