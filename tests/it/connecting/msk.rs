//! MSK IAM, against a mock broker that verifies signatures and a fake AWS CLI.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::thread;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use klog::internal::protocol::api::k17_sasl_handshake::SaslHandshakeRequest;
use klog::internal::protocol::api::k36_sasl_authenticate::{
    SaslAuthenticateRequest, SaslAuthenticateResponse,
};
use klog::internal::protocol::error::ErrorCode;
use percent_encoding::percent_decode_str;
use ring::{digest, hmac};

use super::User;
use crate::support::cli::ok;
use crate::support::proxy::ProxiedNode;
use crate::support::{TEST_TIMEOUT, until};

const HOST: &str = "b-1.my-east-2.abc123.c2.kafka.eu-west-1.amazonaws.invalid";
const IAM: &str = "sasl.mechanism=AWS_MSK_IAM
sasl.client.callback.handler.class=software.amazon.msk.auth.iam.IAMClientCallbackHandler
sasl.jaas.config=software.amazon.msk.auth.iam.IAMLoginModule required";
const OAUTH: &str = "sasl.mechanism=OAUTHBEARER
sasl.login.callback.handler.class=software.amazon.msk.auth.iam.IAMOAuthBearerLoginCallbackHandler
sasl.client.callback.handler.class=software.amazon.msk.auth.iam.IAMOAuthBearerLoginCallbackHandler
sasl.jaas.config=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required";
const KEYS: &str = "AWS_ACCESS_KEY_ID=ENV AWS_SECRET_ACCESS_KEY=s3cret";

/// A presigned request: its host, and its query parameters under lowercase names.
struct Presigned(BTreeMap<String, String>);

impl Presigned {
    fn from_payload(json: &str) -> Presigned {
        let request = Presigned(serde_json::from_str(json).unwrap());
        assert_eq!(request.0["version"], "2020_10_22");
        request
    }

    fn from_url(url: &str) -> Presigned {
        let (host, query) = url.strip_prefix("https://").unwrap().split_once("/?").unwrap();
        let parameters =
            query.split('&').map(|pair| pair.split_once('=').unwrap()).chain([("host", host)]);
        Presigned(
            parameters
                .map(|(name, value)| {
                    (
                        name.to_lowercase(),
                        percent_decode_str(value).decode_utf8_lossy().into_owned(),
                    )
                })
                .collect(),
        )
    }

    /// Verifies the signature as a server would. It shares no code with klog's signer.
    fn is_signed_with(&self, secret: &str) -> bool {
        let hex = |bytes: &[u8]| bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>();
        let sha256 = |text: &str| hex(digest::digest(&digest::SHA256, text.as_bytes()).as_ref());
        let mac = |key: Vec<u8>, text: &str| {
            hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, &key), text.as_bytes()).as_ref().to_vec()
        };
        let encode = |c: char| {
            if c.is_ascii_alphanumeric() || "-._~".contains(c) {
                c.to_string()
            } else {
                format!("%{:02X}", c as u32)
            }
        };
        let names = "Action X-Amz-Algorithm X-Amz-Credential X-Amz-Date X-Amz-Expires \
             X-Amz-Security-Token X-Amz-SignedHeaders";
        let pair = |name: &str| {
            Some(format!(
                "{name}={}",
                self.0.get(&name.to_lowercase())?.chars().map(encode).collect::<String>()
            ))
        };
        let query = Vec::from_iter(names.split(' ').filter_map(pair)).join("&");
        let request =
            ["GET", "/", &query, &format!("host:{}", self.0["host"]), "", "host", &sha256("")]
                .join("\n");
        let time = &self.0["x-amz-date"];
        let scope = self.0["x-amz-credential"].split_once('/').unwrap().1;
        let key = scope.split('/').fold(format!("AWS4{secret}").into_bytes(), mac);
        let constants = ["action", "x-amz-algorithm", "x-amz-expires", "x-amz-signedheaders"]
            .map(|name| self.0[name].as_str());
        constants == ["kafka-cluster:Connect", "AWS4-HMAC-SHA256", "900", "host"]
            && scope.starts_with(&time[..8])
            && scope.ends_with("/kafka-cluster/aws4_request")
            && self.0.contains_key("user-agent")
            && hex(&mac(key, &["AWS4-HMAC-SHA256", time, scope, &sha256(&request)].join("\n")))
                == self.0["x-amz-signature"]
    }
}

/// A broker that accepts any access key whose secret is `s3cret`.
struct MockMsk {
    proxy: ProxiedNode,
    /// `MECHANISM KEY REGION HOST SESSION_TOKEN` of each accepted authentication.
    accepted: Arc<Mutex<BTreeSet<String>>>,
}

impl MockMsk {
    fn start(session_lifetime_ms: i64) -> MockMsk {
        let msk = MockMsk {
            proxy: ProxiedNode::advertising(Some(&format!("{HOST}:9098"))),
            accepted: Arc::default(),
        };
        let accepted = Arc::clone(&msk.accepted);
        let mechanism = Arc::<Mutex<String>>::default();
        let requested = Arc::clone(&mechanism);
        msk.proxy.mock_with(move |request: SaslHandshakeRequest| {
            *requested.lock().unwrap() = request.mechanism;
            Some(<_>::default())
        });
        msk.proxy.mock_with(move |request: SaslAuthenticateRequest| {
            let message = str::from_utf8(&request.auth_bytes).unwrap();
            let (request, auth_bytes) = match message.strip_prefix("n,,\x01auth=Bearer ") {
                Some(token) => {
                    let url = URL_SAFE_NO_PAD.decode(token.trim_end_matches('\x01')).unwrap();
                    (Presigned::from_url(str::from_utf8(&url).unwrap()), "")
                }
                None => (
                    Presigned::from_payload(message),
                    r#"{"version":"2020_10_22","request-id":"1"}"#,
                ),
            };
            let signed_at =
                jiff::civil::DateTime::strptime("%Y%m%dT%H%M%SZ", &request.0["x-amz-date"])
                    .unwrap();
            let age = jiff::Timestamp::now().duration_since(
                signed_at.to_zoned_datetime(jiff::tz::TimeZone::UTC).unwrap().timestamp(),
            );
            let token = request.0.get("x-amz-security-token").map_or("-", String::as_str);
            if !request.is_signed_with("s3cret") || !(0..900).contains(&age.as_secs()) {
                let error_code = ErrorCode::SaslAuthenticationFailed.code();
                let error_message = Some(format!("Access denied for {token}"));
                return Some(SaslAuthenticateResponse {
                    error_code,
                    error_message,
                    ..<_>::default()
                });
            }
            let scope = Vec::from_iter(request.0["x-amz-credential"].split('/'));
            let mechanism = mechanism.lock().unwrap();
            accepted.lock().unwrap().insert(format!(
                "{mechanism} {} {} {} {token}",
                scope[0], scope[2], request.0["host"]
            ));
            Some(SaslAuthenticateResponse {
                auth_bytes: auth_bytes.into(),
                session_lifetime_ms,
                ..<_>::default()
            })
        });
        msk
    }

    /// Writes the file `client.properties`, and returns the flags that use it.
    fn flags(&self, user: &User, properties: &str) -> String {
        user.write(
            "client.properties",
            &format!(
                "bootstrap.servers={HOST}:9098\nsecurity.protocol=SASL_PLAINTEXT\n{properties};"
            ),
        );
        format!("-F client.properties --address-map *={}", self.proxy.address)
    }

    fn take_accepted(&self) -> Vec<String> {
        std::mem::take(&mut *self.accepted.lock().unwrap()).into_iter().collect()
    }
}

/// Returns a shell command that prints credentials as the AWS CLI does. They expire `lifetime_s`
/// after it runs.
fn print_credentials(key: &str, lifetime_s: i32) -> String {
    let json = r#"{"Version": 1, "AccessKeyId": "%s", "SecretAccessKey": "s3cret", "SessionToken": "a/b+c=", "Expiration": "%s"}"#;
    // POSIX `date` has no arithmetic, so it prints the local time of a zone that is ahead of UTC by
    // the lifetime.
    let sign = if lifetime_s > 0 { '-' } else { '+' };
    let seconds = lifetime_s.abs();
    let zone = format!("ZZZ{sign}{}:{:02}:{:02}", seconds / 3600, seconds / 60 % 60, seconds % 60);
    format!("printf '{json}' {key} $(TZ={zone} date +%Y-%m-%dT%H:%M:%S+00:00)")
}

/// The messages are from AWS's signers at a fixed time: aws-msk-iam-auth 2.3.9 for Java, and
/// aws-msk-iam-sasl-signer-python 1.0.2. The other tests hold klog to the same verifier.
#[test]
fn the_verifier_agrees_with_the_signers_of_aws() {
    let java = |token: &str, signature: &str| {
        Presigned::from_payload(&format!(
            r#"{{"x-amz-date":"20260304T050607Z","x-amz-signedheaders":"host","x-amz-signature":"{signature}",
            "host":"b-1.demo.abc123.c2.kafka.eu-west-1.amazonaws.com","action":"kafka-cluster:Connect","x-amz-expires":"900",{token}
            "version":"2020_10_22","x-amz-algorithm":"AWS4-HMAC-SHA256",
            "x-amz-credential":"AKIDKLOGTEST/20260304/eu-west-1/kafka-cluster/aws4_request","user-agent":"java"}}"#
        ))
    };
    let python = |token: &str, signature: &str| {
        Presigned::from_url(&format!(
            "https://kafka.eu-west-1.amazonaws.com/?Action=kafka-cluster%3AConnect&X-Amz-Algorithm=AWS4-HMAC-SHA256&X-Amz-Credential=AKIDKLOGTEST%2F20260304%2Feu-west-1%2Fkafka-cluster%2Faws4_request&X-Amz-Date=20260304T050607Z&X-Amz-Expires=900&X-Amz-SignedHeaders=host{token}&X-Amz-Signature={signature}&User-Agent=aws-msk-iam-sasl-signer-python%2F1.0.2"
        ))
    };
    for request in [
        java("", "2f86329ff05212196422de5b9972243abcf08cd89dea43e05d669edbd2a7655e"),
        java(
            r#""x-amz-security-token":"session/token+with=signs","#,
            "57fd9eab47b9d7a7116fd63fa524ae9ef5c2911546792564471217ab56021dcd",
        ),
        python("", "08a2547156cda04dd57ba33de6b8d4126bd125763a353202e51de50f13b388ce"),
        python(
            "&X-Amz-Security-Token=session%2Ftoken%2Bwith%3Dsigns",
            "296d9e80231cde52cf433dffe6340c0c7a1db959ddf77098ec67c236be52333a",
        ),
    ] {
        assert!(
            request.is_signed_with("klog/test+secret") && !request.is_signed_with("other"),
            "{:?}",
            request.0
        );
    }
}

#[test]
fn both_mechanisms_work_from_a_file_and_from_a_profile() {
    let user = User::new();
    let msk = MockMsk::start(0);
    user.write("line", "a");
    for (properties, expected) in [
        (IAM, format!("AWS_MSK_IAM ENV eu-west-1 {HOST}")),
        (OAUTH, "OAUTHBEARER ENV eu-west-1 kafka.eu-west-1.amazonaws.com".to_owned()),
    ] {
        let flags = msk.flags(&user, properties);
        assert_eq!(
            user.run(&format!("{KEYS} produce t -l line {flags}"))
                .assert_success()
                .stderr
                .find("ignored"),
            None
        );
        assert_eq!(msk.take_accepted(), [format!("{expected} -")]);
        user.ok(&format!("profile set msk {flags}"));
        assert_eq!(
            user.ok(&format!("{KEYS} AWS_SESSION_TOKEN=a/b+c= consume t -o 0 -c 1 --profile msk")),
            "a\n"
        );
        assert_eq!(msk.take_accepted(), [format!("{expected} a/b+c=")]);
    }
}

#[test]
fn credentials_and_the_region_come_from_the_first_source() {
    let user = User::new();
    let msk = MockMsk::start(0);
    let section = |name: &str| {
        format!("[{name}] # a comment\naws_access_key_id = {name}\nAWS_SECRET_ACCESS_KEY=s3cret\n")
    };
    user.write(".aws/credentials", &["default", "work", "role"].map(section).concat());
    user.write(".aws/config", "[profile role]\nrole_arn = arn:role\nsource_profile = role\n");
    user.write("elsewhere", &section("other"));
    user.install("aws", &print_credentials("CLI", 3600));
    let export = "configure export-credentials --format=process";
    let assume = "sts assume-role --role-arn=arn:r --role-session-name=klog --region=us-east-2 \
         --query=Credentials --output=json";
    for (variables, options, flags, expected, run) in [
        (KEYS, "", "", "ENV eu-west-1", ""),
        ("", "", "", "default eu-west-1", ""),
        ("AWS_PROFILE=work AWS_DEFAULT_REGION=ap-south-1", "", "", "work eu-west-1", ""),
        (
            "AWS_PROFILE=other AWS_SHARED_CREDENTIALS_FILE=elsewhere AWS_REGION=us-east-1",
            "",
            "",
            "other us-east-1",
            "",
        ),
        (KEYS, "awsProfileName=\"work\"", "", "work eu-west-1", ""),
        (
            "AWS_REGION=us-east-1",
            "awsProfileName=sso",
            "-X sasl.aws.profile=work -X sasl.aws.region=ca-west-1",
            "work ca-west-1",
            "",
        ),
        ("AWS_PROFILE=sso", "", "", "CLI eu-west-1", export),
        ("", "awsProfileName=\"role\"", "", "CLI eu-west-1", &format!("{export} --profile=role")),
        (KEYS, "awsRoleArn=\"arn:r\" awsStsRegion=\"us-east-2\"", "", "CLI eu-west-1", assume),
    ] {
        user.ok(&format!(
            "{variables} topic create t --if-not-exists {} {flags}",
            msk.flags(&user, &format!("{IAM} {options}"))
        ));
        let accepted = msk.take_accepted();
        assert!(
            accepted.len() == 1 && accepted[0].starts_with(&format!("AWS_MSK_IAM {expected} ")),
            "{variables} {options}: {accepted:?}"
        );
        assert_eq!(user.take_runs().concat(), run);
    }
}

#[test]
fn the_region_of_an_aws_host_name_wins() {
    for (host, variables, expected) in [
        ("b-1.demo.c2.kafka.eu-west-1.amazonaws.com", "AWS_REGION=us-east-1", "eu-west-1"),
        ("b-1.demo.c2.kafka.cn-north-1.amazonaws.com.cn", "AWS_REGION=us-east-1", "cn-north-1"),
        ("b-1.msk-eu-west-1.example.com", "", "eu-west-1"),
        ("msk-us-gov-east-1-prod.example.com", "", "us-gov-east-1"),
        ("b-1.msk-eu-west-1.example.com", "AWS_REGION=us-east-1", "us-east-1"),
        ("kafka-west-1.example.com", "", "ap-south-1"),
        ("kafka.example.com", "AWS_PROFILE=work", "ca-central-1"),
    ] {
        let user = User::new();
        user.write(
            ".aws/config",
            "[default]\nregion = ap-south-1\n[profile work]\nregion = ca-central-1\n",
        );
        let msk = MockMsk::start(0);
        // The address map sends every host to the mock.
        user.ok(&format!("{KEYS} {variables} topic list {} -b {host}:9098", msk.flags(&user, IAM)));
        let accepted = msk.take_accepted();
        assert!(
            accepted.contains(&format!("AWS_MSK_IAM ENV {expected} {host} -")),
            "{host} {variables}: {accepted:?}"
        );
    }
}

#[test]
fn the_connection_rate_limit_is_waited_out() {
    let user = User::new();
    let proxy = ProxiedNode::start();
    let attempts_count = Arc::new(Mutex::new(0));
    proxy.mock::<SaslHandshakeRequest>(<_>::default());
    proxy.mock_with(move |_: SaslAuthenticateRequest| {
        let mut attempts_count = attempts_count.lock().unwrap();
        *attempts_count += 1;
        let error_code =
            if *attempts_count <= 3 { ErrorCode::SaslAuthenticationFailed.code() } else { 0 };
        Some(SaslAuthenticateResponse {
            error_code,
            error_message: Some("[0b6e]: Too many connects".to_owned()),
            ..<_>::default()
        })
    });
    user.ok(&format!(
        "{KEYS} AWS_REGION=eu-west-1 topic list -b SASL_PLAINTEXT://{} -X \
         sasl.mechanism=AWS_MSK_IAM",
        proxy.address
    ));
}

#[test]
fn failures_name_the_cause_and_the_fix() {
    let msk = MockMsk::start(0);
    let sso = "echo 'Token has expired and refresh failed' >&2; exit 255";
    let expired = print_credentials("OLD", -3600);
    let wrong_keys = "AWS_ACCESS_KEY_ID=A AWS_SECRET_ACCESS_KEY=wrong-s3cret \
         AWS_SESSION_TOKEN=s3cret AWS_REGION=us-east-1";
    let cases = [
        ("", "", "", "", 1, ["the command 'aws': cannot run it", "set AWS_ACCESS_KEY_ID"]),
        (sso, "", "", "", 1, ["status 255: Token has expired and refresh failed", "aws sso login"]),
        (&expired, "", "", "", 1, ["the credentials have expired", "aws sso login"]),
        ("echo s3cret", "", "", "", 1, ["its output is not JSON", "AWS CLI version 2"]),
        ("", "AWS_ACCESS_KEY_ID=A", "", "", 2, ["AWS_SECRET_ACCESS_KEY is not", "set both"]),
        (
            "",
            wrong_keys,
            "",
            "",
            1,
            [
                "(credentials from the environment, region us-east-1 from AWS_REGION)",
                "kafka-cluster:Connect",
            ],
        ),
        (
            "",
            KEYS,
            "",
            "-b kafka.invalid",
            2,
            ["does not contain an AWS region", "sasl.aws.region"],
        ),
        (
            "",
            KEYS,
            "awsRoleArn=\"arn:r\" awsRoleAccessKeyId=A awsRoleSecretAccessKey=s3cret",
            "",
            2,
            ["line 5", "in an AWS profile"],
        ),
        (
            "",
            KEYS,
            "awsRoleArn=\"file://client.properties\"",
            "",
            2,
            ["line 5", "sasl.aws.role.arn"],
        ),
    ];
    thread::scope(|scope| {
        for (script, variables, options, flags, code, words) in cases {
            let user = User::new();
            if !script.is_empty() {
                user.install("aws", script);
            }
            let line = format!(
                "{variables} topic list {} {flags}",
                msk.flags(&user, &format!("{IAM} {options}"))
            );
            scope.spawn(move || user.run(&line).assert_failure(code, &words));
        }
    });
}

#[test]
fn a_tail_refreshes_its_credentials_without_being_rejected() {
    let user = User::new();
    let msk = MockMsk::start(1000);
    let flags = msk.flags(&user, IAM);
    let produce = |line: &[u8]| {
        ok(
            &msk.proxy.node,
            &["produce", "t", "--address-map", &format!("*={}", msk.proxy.node.address())],
            line,
        )
    };
    produce(b"before\n");
    let first = print_credentials("FIRST", 4);
    let second = print_credentials("SECOND", 3600);
    user.install("aws", &format!("if [ $(wc -l < runs) = 1 ]; then {first}; else {second}; fi"));
    let mut tail = until("short-lived credentials arrive in time", TEST_TIMEOUT, || {
        user.take_runs();
        Some(user.spawn(&format!("consume t -o beginning {flags}")))
            .filter(|(_, first)| first == "before\n")
            .map(|(tail, _)| tail)
    });
    until("the tail uses new credentials", TEST_TIMEOUT, || {
        msk.take_accepted().into_iter().find(|accepted| accepted.contains("SECOND"))
    });
    produce(b"after\n");
    tail.expect("after\n");
    assert_eq!(user.take_runs().len(), 2);
}
