//! The mutants of TLS.

mutants! {
    /// Any certificate of a client is accepted.
    ClientCertificateNotVerified => "client-certificate-not-verified", "certificates", [
        "cluster:valid-certificate",
    ];
}
