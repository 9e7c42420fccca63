//! The Kerberos failures that need no KDC. `tests/clients/kerberos.py` has the others.

use crate::support::Node;
use crate::support::cli::run_words;

#[test]
fn hints_name_the_property_that_is_wrong() {
    let node = Node::start();
    let list = "topic list -X security.protocol=SASL_PLAINTEXT -X sasl.mechanism=GSSAPI -X \
         sasl.kerberos.keytab=absent.keytab";
    let missing = ["cannot read absent.keytab", "check the path in sasl.kerberos.keytab"];
    let principal = ["has a host or a realm", "the first part"];
    for (service, words) in
        [("kafka", missing), ("kafka/localhost", principal), ("kafka@EXAMPLE.COM", principal)]
    {
        let command = format!("{list} -X sasl.kerberos.service.name={service}");
        run_words(&node, &command, "").assert_failure(1, &words);
    }
}
