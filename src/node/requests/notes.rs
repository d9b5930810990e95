//! What the layers of a member note about the request that a handle serves. Other handles ignore it.

use std::fmt::{Arguments, Write};
use std::net::SocketAddr;
use std::sync::Arc;

use super::record::{Client, Details, Kind, Record, Scope, Subject, User, Work};
use crate::node::Node;
use crate::node::api::RequestContext;
use crate::node::tenants::{LargeResponse, Meter};
use crate::runtime::{Instant, Runtime, lock};
use crate::state::insight::pb::Load;
use crate::types::Login;

impl<R: Runtime> Node<R> {
    /// A handle for the connection with this number, from `address`.
    pub(crate) fn for_connection(&self, number: u64, address: &str) -> Node<R> {
        let (host, address) = match address.parse::<SocketAddr>() {
            Ok(parsed) => (parsed.ip().to_canonical().to_string(), address.to_owned()),
            // All clients of a Unix socket have the same address.
            Err(_) => (address.to_owned(), format!("{address}#{number}")),
        };
        let client = Client { host, address, certificate_user: self.scope.certificate_user().cloned() };
        Node { inner: self.inner.clone(), scope: Scope::Connection(Arc::new(client)) }
    }

    fn note<T>(&self, change: impl FnOnce(&mut Details) -> T) -> Option<T> {
        self.scope.record().map(|record| change(&mut lock(&record.details)))
    }

    pub(crate) fn note_kind(&self, kind: Kind) {
        self.note(|it| it.kind = kind);
    }

    /// The request is counted under the prefix of its key. `count` is its number of operations, as etcd logs it.
    pub(crate) fn note_subject(&self, subject: Subject, count: usize) {
        self.note(|it| (it.subject, it.request_count) = (subject, count));
    }

    pub(crate) fn note_key(&self, key: &[u8]) {
        self.note_subject(Subject::new(key, &[]), 0);
    }

    /// Adds fields to the log line. Any text of the client in them must be `Quoted`.
    pub(crate) fn note_content(&self, fields: Arguments<'_>) {
        self.note(|it| write!(it.content, " {fields}"));
    }

    /// Marks the request as administrative, before its token is resolved. `action` is logged if it succeeds.
    pub(crate) fn note_action(&self, action: &'static str) {
        self.note(|it| it.action = Some(action));
        self.note_if_root(self.certificate_login());
    }

    /// The same after the v2 API has recognized its root.
    pub(crate) fn note_permitted_action(&self, action: &'static str) {
        self.note(|it| (it.action, it.is_by_root) = (Some(action), true));
    }

    fn note_if_root(&self, login: Option<Login>) {
        let is_root = self.permit_admin(RequestContext { login, ..RequestContext::default() }).is_ok();
        self.note(|it| it.is_by_root = is_root);
    }

    pub(in crate::node) fn note_login(&self, login: Login) {
        let Some(record) = self.scope.record() else { return };
        let mut details = lock(&record.details);
        details.user = User::Id(login.user);
        if details.action.is_some() {
            drop(details);
            // The action may delete its caller.
            self.user_name(record);
            self.note_if_root(Some(login));
        }
    }

    pub(in crate::node) fn note_user(&self, name: &str) {
        self.note(|it| it.user = User::Named(name.into()));
    }

    /// The user of the token, or else of the certificate. Empty if there is neither.
    pub(super) fn user_name(&self, record: &Record) -> Arc<str> {
        let user = lock(&record.details).user.clone();
        match user {
            User::Anonymous => record.client.certificate_user.clone().unwrap_or_default(),
            User::Named(name) => name,
            User::Id(id) => {
                let name: Arc<str> = self.view().auth().user_by_id(id).map_or("", |user| &user.name).into();
                lock(&record.details).user = User::Named(name.clone());
                name
            }
        }
    }

    pub(in crate::node) fn note_meter(&self, meter: &Arc<Meter>) {
        self.scope.record().inspect(|record| _ = record.meter.get_or_init(|| meter.clone()));
    }

    pub(in crate::node) fn meter(&self) -> Option<&Arc<Meter>> {
        self.scope.record()?.meter.get()
    }

    pub(in crate::node) fn note_large_response(&self, response: LargeResponse) {
        if let Some(record) = self.scope.record() {
            record.large_response.get_or_init(|| response);
        }
    }

    /// The size of the client's messages so far.
    pub(in crate::node) fn request_bytes(&self) -> u64 {
        self.note(|it| it.request_bytes as u64).unwrap_or(0)
    }

    /// Notes a message of the client.
    pub(crate) fn note_received(&self, bytes: usize) {
        let kind = self.note(|it| {
            it.request_bytes += bytes;
            it.kind
        });
        if matches!(kind, Some(Kind::Stream | Kind::Watch)) {
            self.count_load(Load { requests: 1, received_bytes: bytes as u64, ..Load::default() });
        }
    }

    /// Forgets the size of the request, which would tell the length of its password.
    pub(crate) fn note_password(&self) {
        self.note(|it| it.request_bytes = 0);
    }

    /// The member has examined `scanned` more keys, and found `count` more for the response.
    pub(crate) fn note_scan(&self, scanned: u64, count: i64) {
        self.pay_for_keys(scanned);
        self.note(|it| {
            it.scanned_keys += scanned;
            it.response_count += count;
        });
    }

    /// Returns false if the handle serves no request.
    pub(in crate::node) fn note_work(
        &self,
        name: &'static str,
        began: Instant,
        stages: &[(&'static str, Instant)],
    ) -> bool {
        assert!(stages.len() <= 2, "a record has room for all stages");
        let stages = [0, 1].map(|at| stages.get(at).copied());
        self.note(|it| it.work = Some(Work { name, began, stages })).is_some()
    }
}
