//! Errors that clients can see (sim/data/api.md). Clients match on texts and codes, so both equal
//! etcd's exactly.

/// gRPC status codes by their numbers on the wire.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[repr(i32)]
pub enum Code {
    /// The operation was cancelled.
    Canceled = 1,
    /// No other code applies.
    Unknown = 2,
    /// The request is wrong, independent of the state.
    InvalidArgument = 3,
    /// The deadline passed.
    DeadlineExceeded = 4,
    /// The requested object does not exist.
    NotFound = 5,
    /// The user lacks a permission.
    PermissionDenied = 7,
    /// A limit was reached.
    ResourceExhausted = 8,
    /// The state does not allow the operation.
    FailedPrecondition = 9,
    /// A value is outside the valid range.
    OutOfRange = 11,
    /// The client may try again later.
    Unavailable = 14,
    /// Data is damaged.
    DataLoss = 15,
    /// The request has no valid credentials.
    Unauthenticated = 16,
}

macro_rules! errors {
    ($($(#[$doc:meta])* $name:ident, $code:ident, $text:literal;)*) => {
        /// An error a client can see.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, thiserror::Error)]
        #[error("{}", self.text())]
        pub enum Error { $($(#[$doc])* $name,)* }

        impl Error {
            /// The gRPC status code.
            pub const fn code(self) -> Code {
                match self { $(Error::$name => Code::$code,)* }
            }

            /// The gRPC status message.
            pub const fn text(self) -> &'static str {
                match self { $(Error::$name => $text,)* }
            }

            /// The error with this message.
            pub fn from_text(text: &str) -> Option<Error> {
                [$(Error::$name),*].into_iter().find(|error| error.text() == text)
            }
        }
    };
}

errors! {
    /// etcd:ERR1.
    EmptyKey, InvalidArgument, "etcdserver: key is not provided";
    /// etcd:ERR2.
    KeyNotFound, InvalidArgument, "etcdserver: key not found";
    /// etcd:ERR3.
    ValueProvided, InvalidArgument, "etcdserver: value is provided";
    /// etcd:ERR4.
    LeaseProvided, InvalidArgument, "etcdserver: lease is provided";
    /// etcd:ERR5.
    TooManyOps, InvalidArgument, "etcdserver: too many operations in txn request";
    /// etcd:ERR6.
    DuplicateKey, InvalidArgument, "etcdserver: duplicate key given in txn request";
    /// etcd:ERR7.
    InvalidClientApiVersion, InvalidArgument, "etcdserver: invalid client api version";
    /// etcd:ERR8.
    InvalidSortOption, InvalidArgument, "etcdserver: invalid sort option";
    /// etcd:ERR9.
    Compacted, OutOfRange, "etcdserver: mvcc: required revision has been compacted";
    /// etcd:ERR10.
    FutureRevision, OutOfRange, "etcdserver: mvcc: required revision is a future revision";
    /// etcd:ERR11.
    NoSpace, ResourceExhausted, "etcdserver: mvcc: database space exceeded";
    /// etcd:ERR12.
    LeaseNotFound, NotFound, "etcdserver: requested lease not found";
    /// etcd:ERR13.
    LeaseExists, FailedPrecondition, "etcdserver: lease already exists";
    /// etcd:ERR14.
    LeaseTtlTooLarge, OutOfRange, "etcdserver: too large lease TTL";
    /// etcd:ERR16.
    MemberExists, FailedPrecondition, "etcdserver: member ID already exist";
    /// etcd:ERR17.
    PeerUrlExists, FailedPrecondition, "etcdserver: Peer URLs already exists";
    /// etcd:ERR18.
    NotEnoughStartedMembers, Unknown, "etcdserver: re-configuration failed due to not enough started members";
    /// etcd:ERR19.
    BadPeerUrls, InvalidArgument, "etcdserver: given member URLs are invalid";
    /// etcd:ERR20.
    MemberNotFound, NotFound, "etcdserver: member not found";
    /// etcd:ERR21.
    MemberNotLearner, FailedPrecondition, "etcdserver: can only promote a learner member";
    /// etcd:ERR22.
    LearnerNotReady, FailedPrecondition, "etcdserver: can only promote a learner member which is in sync with leader";
    /// etcd:ERR23.
    TooManyLearners, FailedPrecondition, "etcdserver: too many learner members in cluster";
    /// etcd:ERR25.
    RequestTooLarge, InvalidArgument, "etcdserver: request is too large";
    /// etcd:ERR26.
    TooManyRequests, Unknown, "etcdserver: too many requests";
    /// etcd:ERR27.
    RootUserNotExist, FailedPrecondition, "etcdserver: root user does not exist";
    /// etcd:ERR28.
    RootRoleNotExist, FailedPrecondition, "etcdserver: root user does not have root role";
    /// etcd:ERR29.
    UserAlreadyExist, FailedPrecondition, "etcdserver: user name already exists";
    /// etcd:ERR30.
    UserEmpty, InvalidArgument, "etcdserver: user name is empty";
    /// etcd:ERR31.
    UserNotFound, FailedPrecondition, "etcdserver: user name not found";
    /// etcd:ERR32.
    RoleAlreadyExist, FailedPrecondition, "etcdserver: role name already exists";
    /// etcd:ERR33.
    RoleNotFound, FailedPrecondition, "etcdserver: role name not found";
    /// etcd:ERR34.
    RoleEmpty, InvalidArgument, "etcdserver: role name is empty";
    /// etcd:ERR35.
    AuthFailed, InvalidArgument, "etcdserver: authentication failed, invalid user ID or password";
    /// etcd:ERR36.
    PermissionNotGiven, InvalidArgument, "etcdserver: permission not given";
    /// etcd:ERR37.
    PermissionDenied, PermissionDenied, "etcdserver: permission denied";
    /// etcd:ERR38.
    RoleNotGranted, FailedPrecondition, "etcdserver: role is not granted to the user";
    /// etcd:ERR39.
    PermissionNotGranted, FailedPrecondition, "etcdserver: permission is not granted to the role";
    /// etcd:ERR40.
    AuthNotEnabled, FailedPrecondition, "etcdserver: authentication is not enabled";
    /// etcd:ERR41.
    InvalidAuthToken, Unauthenticated, "etcdserver: invalid auth token";
    /// etcd:ERR42.
    InvalidAuthMgmt, InvalidArgument, "etcdserver: invalid auth management";
    /// etcd:ERR43.
    AuthOldRevision, InvalidArgument, "etcdserver: revision of auth store is old";
    /// etcd:ERR67.
    NoPasswordUser, Unknown, "auth: authentication failed, password was given for no password user";
    /// etcd:ERR68.
    TokenNotSigned, Unknown, "auth: token signing attempted with verify-only key";
    /// etcd:ERR69.
    PasswordTooLong, Unknown, "bcrypt: password length exceeds 72 bytes";
    /// etcd:ERR44.
    NoLeader, Unavailable, "etcdserver: no leader";
    /// etcd:ERR45.
    NotLeader, FailedPrecondition, "etcdserver: not leader";
    /// etcd:ERR47: a member does not support the level that the request needs.
    NotCapable, FailedPrecondition, "etcdserver: not capable";
    /// etcd:ERR57.
    WrongDowngradeFormat, InvalidArgument, "etcdserver: wrong downgrade target version format";
    /// etcd:ERR58.
    InvalidDowngradeTarget, InvalidArgument, "etcdserver: invalid downgrade target version";
    /// etcd:ERR60.
    DowngradeInProgress, FailedPrecondition, "etcdserver: cluster has a downgrade job in progress";
    /// etcd:ERR74.
    UnknownDowngradeAction, Unknown, "etcdserver: unknown method";
    /// etcd:ERR48.
    Stopped, Unavailable, "etcdserver: server stopped";
    /// etcd:ERR49.
    Timeout, Unavailable, "etcdserver: request timed out";
    /// etcd:ERR53.
    Unhealthy, Unavailable, "etcdserver: unhealthy cluster";
    /// etcd:ERR54.
    Corrupt, DataLoss, "etcdserver: corrupt cluster";
    /// etcd:ERR55.
    NotForLearner, FailedPrecondition, "etcdserver: rpc not supported for learner";
    /// etcd:ERR56.
    BadLeaderTransferee, FailedPrecondition, "etcdserver: bad leader transferee";
    /// etcd:ERR65.
    LeaderTransferTimeout, Unknown, "etcdserver: request timed out, leader transfer took too long";
    /// etcd:ERR62.
    RequestCanceled, Canceled, "etcdserver: request canceled";
    /// etcd:ERR63.
    DeadlineExceeded, DeadlineExceeded, "context deadline exceeded";
    /// etcd:ERR73: the key of a waiting lock client or candidate was deleted.
    SessionExpired, Unknown, "mutex: session is expired";
    /// etcd:ERR71.
    ElectionNotLeader, Unknown, "election: not leader";
    /// etcd:ERR70.
    ElectionNoLeader, Unknown, "election: no leader";
    /// etcd:ERR72.
    LeaderKeyMissing, Unknown, "\"leader\" field must be provided";
    /// Exactly-once retries: the client id or the sequence number is missing or invalid.
    RetryNumbers, InvalidArgument, "etched: etched-client-id and etched-client-sequence must be positive integers and must be set together";
    /// Exactly-once retries: the stored outcome of a write has no records.
    RetryWithRecords, InvalidArgument, "etched: a numbered write cannot request records";
    /// Exactly-once retries: a later write has replaced the stored outcome.
    RetryTooOld, FailedPrecondition, "etched: a later write of this client was applied; the outcome of this one is not known any more";
    /// Exactly-once retries: the sequence number belongs to another write.
    RetryMismatch, FailedPrecondition, "etched: another write of this client was applied with this number";
    /// The range responses in flight use up `limits::READ_BUDGET_BYTES`.
    ReadBudgetExhausted, ResourceExhausted, "etcdserver: too many bytes in flight for reads, try again later";
}
