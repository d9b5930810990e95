//! The mutants of TLS.

mutants! {
    /// Any certificate of a client is accepted.
    ClientCertificateNotVerified => "client-certificate-not-verified", "certificates", [
        "cluster:valid-certificate",
    ];
    /// The revocation list is ignored.
    RevokedCertificateAccepted => "revoked-certificate-accepted", "certificates", ["cluster:valid-certificate"];
    /// A revocation does not end the connections that were accepted before it.
    RevokedClientStaysConnected => "revoked-client-stays-connected", "certificates", ["cluster:valid-certificate"];
    /// Other members may have any name in their certificate.
    CertificateNameIgnored => "certificate-name-ignored", "certificates", ["cluster:valid-certificate"];
    /// The certificate of a server may be for any host.
    ServerNameIgnored => "server-name-ignored", "certificates", ["cluster:valid-certificate"];
    /// A certificate counts without its private key.
    KeyPossessionIgnored => "key-possession-ignored", "certificates", ["cluster:valid-certificate"];
    /// The previous revocation list stays in use while the file is damaged.
    DamagedRevocationsIgnored => "damaged-revocations-ignored", "certificates", ["cluster:valid-certificate"];
    /// The certificate of a member may be for another address.
    PeerAddressIgnored => "peer-address-ignored", "certificates", ["cluster:valid-certificate"];
    /// In TLS 1.2, a client whose server name has a port is expected to sign the altered ClientHello.
    HiddenNameNotSigned => "hidden-name-not-signed", "certificates", ["cluster:valid-certificate"];
    /// The HTTP library of backups accepts any certificate.
    ObjectStoreNotVerified => "object-store-not-verified", "certificates", ["cluster:valid-certificate"];
    /// A certificate that expires soon is reported every hour.
    ExpiryReportedHourly => "expiry-reported-hourly", "certificates", ["cluster:valid-certificate"];
    /// A chain is valid without the policies that its CAs require.
    PoliciesIgnored => "policies-ignored", "certificates", ["cluster:valid-certificate"];
}
