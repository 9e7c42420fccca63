//! Hints for connection and authentication failures, chosen by the typed cause of the error.

use klog::client::{
    AuthFailure, CertificateProblem, ConnectFailure, CredentialFailure, FailedAttempt,
    KerberosFailure,
};

/// The hint if no bootstrap broker failed for a more specific reason.
const NO_BROKER: &str = "start a broker with 'klog serve' or a local cluster with 'klog \
     cluster up', or connect to other brokers with -b HOST:PORT";

pub const INSPECT_TLS: &str = "see what the server offers with 'openssl s_client -connect \
     HOST:PORT'; klog needs TLS 1.2 or 1.3, and an RSA, P-256, P-384 or Ed25519 key";

pub const PROXY_DOWN: &str = "start the proxy, for example with 'ssh -N -D PORT BASTION', or \
     correct --proxy (proxy.url in a profile)";

/// Returns the hint for the first bootstrap broker whose failure has one.
pub fn no_broker_hint(tried: &[FailedAttempt]) -> &'static str {
    tried.iter().find_map(|attempt| connect_hint(attempt.cause?)).unwrap_or(NO_BROKER)
}

fn connect_hint(cause: ConnectFailure) -> Option<&'static str> {
    Some(match cause {
        // A listener that requires SASL closes the connection without an error response.
        ConnectFailure::Closed => {
            "the listener may require SASL or TLS: try -X security.protocol=SASL_PLAINTEXT, SSL \
             or SASL_SSL"
        }
        ConnectFailure::TlsHandshakeClosed => {
            "the listener may not use TLS: try -X security.protocol=PLAINTEXT or SASL_PLAINTEXT; \
             if it does, it needs an ECDHE cipher with GCM or ChaCha20, and an RSA, P-256, P-384 \
             or Ed25519 key (not P-521)"
        }
        ConnectFailure::TlsAlert | ConnectFailure::Tls => INSPECT_TLS,
        ConnectFailure::TlsFiles => "correct the file, or the ssl.* property that names it",
        ConnectFailure::DnsTimeout => {
            "the DNS lookup timed out: check /etc/resolv.conf, or pass an IP address to -b"
        }
        ConnectFailure::UnexpectedTls => {
            "use -X security.protocol=SSL, or SASL_SSL if the listener requires SASL"
        }
        ConnectFailure::Reset => {
            "the listener may use another protocol: try -X security.protocol=PLAINTEXT, SSL, \
             SASL_PLAINTEXT or SASL_SSL"
        }
        ConnectFailure::Certificate(problem) => certificate_hint(problem),
        ConnectFailure::ClientCertificateRejected => {
            "the broker requires a trusted client certificate: set -X ssl.keystore.location=FILE, \
             or ssl.certificate.location and ssl.key.location; if one is set, see the broker's log"
        }
        ConnectFailure::Proxy => PROXY_DOWN,
        ConnectFailure::ProxyTarget => {
            "check that the proxy's host can resolve and reach this address; ssh prints the reason"
        }
        ConnectFailure::MappedAddress => {
            "start the tunnel or port forward to this broker, or correct --address-map \
             (address.map in a profile)"
        }
        _ => return None,
    })
}

/// Returns the hint for a broker that failed after a bootstrap broker had responded.
pub fn advertised_hint(cause: Option<ConnectFailure>) -> &'static str {
    // A broker that is stopping also closes or resets connections, and -b cannot help with DNS.
    let specific = cause.filter(|cause| {
        !matches!(
            cause,
            ConnectFailure::Closed
                | ConnectFailure::TlsHandshakeClosed
                | ConnectFailure::Reset
                | ConnectFailure::DnsTimeout
        )
    });
    specific.and_then(connect_hint).unwrap_or(
        "the broker is down, or its advertised address is unreachable from here: check \
         advertised.listeners or 'klog serve --advertise'",
    )
}

fn certificate_hint(problem: CertificateProblem) -> &'static str {
    match problem {
        CertificateProblem::UnknownIssuer => {
            "set the broker's CA certificate with -X ssl.ca.location=FILE; an X.509 v1 \
             certificate needs its direct issuer"
        }
        CertificateProblem::SelfSigned => {
            "the broker's certificate is a CA certificate or is self-signed: to trust it, pass a \
             copy with -X ssl.ca.location=FILE"
        }
        CertificateProblem::UnsupportedAlgorithm => {
            "if only a CA's key or signature is unsupported, trust the broker's certificate \
             itself: pass a copy with -X ssl.ca.location=FILE"
        }
        CertificateProblem::WrongName => "the host name in -b must match the broker's certificate",
        CertificateProblem::Expired => "renew the broker's certificate, or check the system clock",
        CertificateProblem::NotYetValid => {
            "the broker's certificate is not valid yet: check the system clocks"
        }
        _ => {
            "inspect the certificate with 'openssl s_client -connect HOST:PORT'; set the trusted \
             CAs with -X ssl.ca.location=FILE"
        }
    }
}

/// `password_hint` is set if the password is missing or was overridden.
pub fn auth_hint(cause: Option<AuthFailure>, password_hint: Option<&'static str>) -> &'static str {
    match (cause, password_hint) {
        (Some(AuthFailure::TokenEndpoint), _) => {
            "check sasl.oauthbearer.client.id, .client.secret and .scope; some providers also \
             require .header.urlencode=true"
        }
        (Some(AuthFailure::Token), _) => {
            "the token has expired, has the wrong sasl.oauthbearer.scope, or needs \
             sasl.oauthbearer.extensions; see the broker log"
        }
        (Some(AuthFailure::AwsIam), _) => {
            "check the region, that the credentials have not expired ('aws sts \
             get-caller-identity'), and that their policy allows kafka-cluster:Connect"
        }
        (Some(AuthFailure::Kerberos(cause)), _) => kerberos_hint(cause),
        (Some(AuthFailure::Credentials), Some(hint)) => hint,
        _ => {
            "set the credentials with -X sasl.mechanism=MECHANISM, -X sasl.username=NAME and \
             KLOG_SASL_PASSWORD"
        }
    }
}

fn kerberos_hint(cause: KerberosFailure) -> &'static str {
    match cause {
        KerberosFailure::NoLibrary => {
            "install the package libgssapi-krb5-2 (Debian, Ubuntu) or krb5-libs (Red Hat, Alpine)"
        }
        KerberosFailure::StaticBinary => {
            "for Kerberos, use a dynamically linked klog, such as 'cargo install' builds"
        }
        KerberosFailure::OnlyDefaultCache => {
            "remove the keytab or the cache from the properties, and run 'kinit -kt KEYTAB \
             PRINCIPAL' or set KRB5CCNAME"
        }
        KerberosFailure::Realm => {
            "/etc/krb5.conf, or the file in KRB5_CONFIG, must name the default realm and its KDC"
        }
        KerberosFailure::NoTicket => {
            "get a ticket with 'kinit PRINCIPAL', select another cache with KRB5CCNAME, or set \
             -X sasl.kerberos.keytab=FILE; 'klist' shows the cache"
        }
        KerberosFailure::Expired => {
            "get a new ticket with 'kinit'; with -X sasl.kerberos.keytab=FILE, klog renews its \
             own; if the ticket is new, check this machine's clock"
        }
        KerberosFailure::Keytab => {
            "compare sasl.kerberos.principal with 'klist -k KEYTAB'; after a change of the \
             principal's password, get a new keytab"
        }
        KerberosFailure::UnreadableKeytab => {
            "check the path in sasl.kerberos.keytab, or in keyTab of the JAAS config, and that \
             this user may read the file"
        }
        KerberosFailure::ServiceName => {
            "set sasl.kerberos.service.name to the first part of the brokers' principal: kafka for \
             kafka/HOST@REALM"
        }
        KerberosFailure::UnknownService => {
            "the broker's principal must be SERVICE/HOST: check sasl.kerberos.service.name, use \
             the broker's full host name in -b, and check rdns and [domain_realm] in krb5.conf"
        }
        KerberosFailure::ClockSkew => {
            "set this machine's clock, which must be within 5 minutes of the KDC's, and run \
             'kinit' again unless you use a keytab"
        }
        KerberosFailure::NotSelected => {
            "for Kerberos, set -X sasl.mechanism=GSSAPI, and run 'kinit PRINCIPAL' or set -X \
             sasl.kerberos.keytab=FILE"
        }
        KerberosFailure::Rejected => {
            "the broker rejected a ticket of the KDC: check that the clocks of this machine and \
             the broker are within 5 minutes, and run 'kinit' again; the broker's log has the reason"
        }
        _ => "run the command with KRB5_TRACE=/dev/stderr to see each step of Kerberos",
    }
}

pub fn token_hint(cause: Option<CredentialFailure>) -> &'static str {
    match cause {
        Some(CredentialFailure::Kdc) => {
            "check the KDC's address in /etc/krb5.conf or in the file in KRB5_CONFIG, and that it \
             is reachable from here; Kerberos does not use --proxy"
        }
        Some(CredentialFailure::Command) => {
            "run the command of --password-command (sasl.password.command in a profile) yourself, \
             and log in again if it asks for that; it must print the secret on its first line"
        }
        Some(CredentialFailure::Aws) => {
            "log in with 'aws sso login', select a profile with AWS_PROFILE, or set \
             AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY; without keys in the environment or \
             ~/.aws/credentials, klog needs the AWS CLI version 2"
        }
        Some(CredentialFailure::Endpoint(ConnectFailure::Proxy)) => PROXY_DOWN,
        Some(CredentialFailure::Endpoint(ConnectFailure::Certificate(
            CertificateProblem::UnsupportedAlgorithm,
        ))) => {
            "if only a CA's key or signature is unsupported, trust the endpoint's certificate \
             itself: pass a copy with -X https.ca.location=FILE"
        }
        Some(CredentialFailure::Endpoint(ConnectFailure::TlsAlert | ConnectFailure::Tls)) => {
            INSPECT_TLS
        }
        Some(CredentialFailure::Endpoint(
            ConnectFailure::Certificate(_) | ConnectFailure::TrustStore,
        )) => "set the CA certificate of the token endpoint with -X https.ca.location=FILE",
        _ => {
            "check sasl.oauthbearer.token.endpoint.url (a token endpoint or token file); https \
             requests use the proxy set in the environment"
        }
    }
}
