//! Responses of all services: their headers, and their content in words for `cargo sim explain`.

use etched_proto::etcdserverpb as pb;
use etched_proto::{v3electionpb, v3lockpb};
use etched_testkit::Response;
use sim_check::HeaderRevision;

use crate::timeline::CallEnd;

/// A response with a header.
pub trait ServiceResponse {
    /// The meaning of the header's revision.
    const REVISION: HeaderRevision = HeaderRevision::Current;

    /// Whether the service is Lock or Election.
    const IS_COORDINATION: bool = false;

    fn header(&self) -> Option<&pb::ResponseHeader>;

    /// The content, without the header.
    fn content(&self) -> String {
        String::new()
    }

    fn end(&self) -> CallEnd {
        let revision = self.header().map_or(0, |header| header.revision);
        let content = self.content();
        let separator = if content.is_empty() { "" } else { ", " };
        CallEnd::response(format!("revision {revision}{separator}{content}"))
    }
}

impl<T: ServiceResponse> ServiceResponse for tonic::Response<T> {
    const REVISION: HeaderRevision = T::REVISION;
    const IS_COORDINATION: bool = T::IS_COORDINATION;

    fn header(&self) -> Option<&pb::ResponseHeader> {
        self.get_ref().header()
    }

    fn content(&self) -> String {
        self.get_ref().content()
    }

    fn end(&self) -> CallEnd {
        self.get_ref().end()
    }
}

impl ServiceResponse for Response {
    fn header(&self) -> Option<&pb::ResponseHeader> {
        Response::header(self)
    }

    fn end(&self) -> CallEnd {
        self.into()
    }
}

macro_rules! responses {
    (is_coordination: $is_coordination:literal; $($Response:ty, $revision:ident => |$response:ident| $content:expr;)*) => {
        $(impl ServiceResponse for $Response {
            const REVISION: HeaderRevision = HeaderRevision::$revision;
            const IS_COORDINATION: bool = $is_coordination;

            fn header(&self) -> Option<&pb::ResponseHeader> {
                self.header.as_ref()
            }

            fn content(&self) -> String {
                let $response = self;
                $content
            }
        })*
    };
}

fn text(bytes: &[u8]) -> String {
    bytes.escape_ascii().to_string()
}

responses! {
    is_coordination: false;
    pb::LeaseKeepAliveResponse, Current => |it| match it.ttl {
        0 => format!("lease {} does not exist", it.id),
        ttl => format!("lease {} has {ttl} s again", it.id),
    };
    pb::LeaseTimeToLiveResponse, Current => |it| match it.ttl {
        -1 => format!("lease {} does not exist", it.id),
        ttl => format!("lease {} has {ttl} of {} s left", it.id, it.granted_ttl),
    };
    pb::LeaseLeasesResponse, Current => |it| {
        let ids: Vec<String> = it.leases.iter().map(|lease| lease.id.to_string()).collect();
        format!("leases {}", ids.join(" "))
    };
    pb::StatusResponse, Current => |it| {
        format!("leader {}, term {}, applied index {}", it.leader, it.raft_term, it.raft_applied_index)
    };
    pb::HashKvResponse, Current => |it| format!("hash {:08x} of revision {}", it.hash, it.hash_revision);
    pb::MemberListResponse, Zero => |it| format!("{} members", it.members.len());
    pb::AuthenticateResponse, Current => |_it| "a token".to_string();
    pb::AuthEnableResponse, Current => |_it| String::new();
    pb::AuthDisableResponse, Current => |_it| String::new();
    pb::AuthUserAddResponse, Current => |_it| String::new();
    pb::AuthUserChangePasswordResponse, Current => |_it| String::new();
    pb::AuthUserDeleteResponse, Current => |_it| String::new();
    pb::AuthUserGrantRoleResponse, Current => |_it| String::new();
    pb::AuthUserRevokeRoleResponse, Current => |_it| String::new();
    pb::AuthRoleAddResponse, Current => |_it| String::new();
    pb::AuthRoleDeleteResponse, Current => |_it| String::new();
    pb::AuthRoleGrantPermissionResponse, Current => |_it| String::new();
    pb::AuthRoleRevokePermissionResponse, Current => |_it| String::new();
}

responses! {
    is_coordination: true;
    // The revision is the fencing token.
    v3lockpb::LockResponse, Other => |it| format!("owns the lock with key {}", text(&it.key));
    v3lockpb::UnlockResponse, Current => |_it| String::new();
    v3electionpb::CampaignResponse, Current => |it| {
        let leader = it.leader.as_ref();
        format!("leads with key {}", leader.map_or(String::new(), |leader| text(&leader.key)))
    };
    v3electionpb::ProclaimResponse, Current => |_it| String::new();
    v3electionpb::ResignResponse, Current => |_it| String::new();
    v3electionpb::LeaderResponse, Current => |it| match &it.kv {
        Some(kv) => format!("{} leads with \"{}\"", text(&kv.key), text(&kv.value)),
        None => "no record".to_string(),
    };
}
