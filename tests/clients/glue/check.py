"""klog and AWS's Java serializers read each other's records, with moto as Glue on loopback.

Usage: check.py KLOG BROKER JARS
"""

import base64
import json
import logging
import os
import subprocess
import sys
import tempfile
import threading
from pathlib import Path

import boto3
from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from moto.moto_server.werkzeug_app import create_backend_app
from werkzeug import Request, Response
from werkzeug.serving import make_server

REGION = "eu-west-1"
REGISTRY = "shop"
KEYS = {"AWS_ACCESS_KEY_ID": "test", "AWS_SECRET_ACCESS_KEY": "s3cret", "AWS_SESSION_TOKEN": "a/b+c="}
TIMEOUT_S = 60
BASE64_LINES = "%v{base64}\\n"
COMPRESSIONS = {"NONE": 0, "ZLIB": 5}

FIELDS = [{"name": "id", "type": "int"}, {"name": "email", "type": "string"}]
AVRO = {"type": "record", "name": "Order", "fields": FIELDS}
JSON_SCHEMA = {"type": "object", "properties": {"id": {"type": "integer"}, "email": {"type": "string"}}, "required": ["id"]}
# Glue numbers the messages by name, with nested ones and map entries. That differs from their order here.
PROTOBUF = """syntax = "proto3";
package shop;
import "google/protobuf/timestamp.proto";
import "additionalTypes/decimal.proto";
message Order {
  int32 id = 1;
  string email = 2;
  message Line { int32 id = 1; string sku = 2; }
}
message Basket { map<string, int32> counts = 1; google.protobuf.Timestamp at = 2; additionalTypes.Decimal total = 3; }
"""
SCHEMAS = {"AVRO": json.dumps(AVRO), "JSON": json.dumps(JSON_SCHEMA), "PROTOBUF": PROTOBUF}


def expect(got, want):
    if got != want:
        raise AssertionError(f"want {want!r:.300} got {got!r:.300}")


def signed_only(app):
    """moto ignores signatures, so botocore computes each one again."""

    @Request.application
    def verify(request):
        fields = dict(field.rsplit(" ", 1)[-1].split("=") for field in request.headers["authorization"].split(", "))
        headers = {name: request.headers[name] for name in fields["SignedHeaders"].split(";")}
        same = AWSRequest(request.method, request.url, headers=headers, data=request.get_data())
        same.context["timestamp"] = headers["x-amz-date"]
        signer = SigV4Auth(Credentials(*KEYS.values()), "glue", REGION)
        signature = signer.signature(signer.string_to_sign(same, signer.canonical_request(same)), same)
        expected = (signature, signer.scope(same), KEYS["AWS_SESSION_TOKEN"])
        if (fields["Signature"], fields["Credential"], headers.get("x-amz-security-token")) != expected:
            return Response('{"__type": "InvalidSignatureException", "message": "The signature does not match."}', 400)
        return app.test_client().post("/", headers=list(request.headers), data=request.get_data())

    return verify


class Lane:
    def __init__(self, binary, broker, java):
        self.binary = binary
        self.broker = broker
        self.java = java
        self.passed = 0
        self.failed = 0

    def klog(self, *arguments, stdin="", status=0, env=None):
        command = [self.binary, "-b", self.broker, "-X", f"schema.registry.url=glue://{REGION}/{REGISTRY}", *arguments]
        env = os.environ | (env or {})
        result = subprocess.run(command, input=stdin, capture_output=True, encoding="utf-8", timeout=TIMEOUT_S, check=False, env=env)
        if result.returncode != status:
            raise AssertionError(f"klog {' '.join(arguments)}: status {result.returncode}: {result.stderr.strip()}")
        return result.stderr if status else result.stdout

    def call_java(self, **request):
        print(json.dumps(request), file=self.java.stdin, flush=True)
        response = json.loads(self.java.stdout.readline())
        expect(response.get("error"), None)
        return response["result"]

    def java_writes(self, topic, kind, text, compression="NONE", schema=None):
        value = self.call_java(topic=topic, format=kind, schema=schema or SCHEMAS[kind], text=text, compression=compression)
        expect(base64.b64decode(value)[:2], bytes([3, COMPRESSIONS[compression]]))
        self.klog("produce", topic, "--create=1", "-f", BASE64_LINES, stdin=value + "\n")

    def stored(self, topic):
        return self.klog("consume", topic, "-o", "beginning", "-e", "-f", BASE64_LINES).split()

    def java_reads(self, topic):
        return [self.call_java(bytes=value) for value in self.stored(topic)]

    def klog_reads(self, topic, *flags):
        return [json.loads(line) for line in self.klog("consume", topic, "-o", "beginning", "-e", "-s", "auto", *flags).splitlines()]

    def round_trip(self, kind, compression):
        topic = f"{kind}-{compression}".lower()
        is_protobuf = kind == "PROTOBUF"

        def in_java(number, email):
            return f'Order: id: {number} email: "{email}"' if is_protobuf else {"id": number, "email": email}

        def java_reads(topic):
            return [text if is_protobuf else json.loads(text) for text in self.java_reads(topic)]

        first = in_java(1, "a@example.com")
        self.java_writes(topic, kind, first if is_protobuf else json.dumps(first), compression)
        self.klog("produce", topic, "--value-schema", topic, stdin='{"id":2,"email":"b"}')
        # Without a flag, the schema that is named after the topic applies.
        self.klog("produce", topic, stdin='{"id":3,"email":"c"}')
        expect(self.klog_reads(topic), [{"id": 1, "email": "a@example.com"}, {"id": 2, "email": "b"}, {"id": 3, "email": "c"}])
        expect(java_reads(topic), [first, in_java(2, "b"), in_java(3, "c")])

        self.klog("topic", "copy", topic, f"{topic}-masked", "--where", ".value.id == 1", "--map", '.value.email = "x"')
        expect(java_reads(f"{topic}-masked"), [in_java(1, "x")])
        expect(base64.b64decode(self.stored(f"{topic}-masked")[0])[1], COMPRESSIONS[compression])

    def messages(self):
        basket = 'Basket: counts { key: "a" value: 2 } at { seconds: 60 } total { scale: 2 }'
        self.java_writes("messages", "PROTOBUF", basket)
        self.java_writes("messages", "PROTOBUF", 'Order.Line: id: 1 sku: "a"', "ZLIB")
        read = self.klog_reads("messages")
        expect((read[0]["counts"], read[0]["at"], read[0]["total"]["scale"]), ({"a": 2}, "1970-01-01T00:01:00Z", 2))
        expect(read[1], {"id": 1, "sku": "a"})
        # The last record shows the message.
        self.klog("produce", "messages", stdin='{"id":2,"sku":"b"}')
        self.klog("produce", "messages", "--value-schema", "messages#Basket", stdin='{"counts":{"b":3}}')
        expect(self.java_reads("messages")[2:], ['Line: id: 2 sku: "b"', 'Basket: counts { key: "b" value: 3 }'])

    def versions(self):
        second = AVRO | {"fields": [*FIELDS, {"name": "note", "type": "string", "default": ""}]}
        self.java_writes("versions", "AVRO", '{"id":1,"email":"a"}')
        self.java_writes("versions", "AVRO", '{"id":2,"email":"b","note":"n"}', schema=json.dumps(second))
        self.klog("produce", "versions", "--value-schema", "versions:1", stdin='{"id":3,"email":"c"}')
        self.klog("produce", "versions", "--value-schema", "versions", stdin='{"id":4,"email":"d","note":"m"}')
        expect([json.loads(text).get("note") for text in self.java_reads("versions")], [None, "n", None, "m"])
        expect(json.loads(self.klog("schema", "get", "versions:1")), AVRO)
        expect(json.loads(self.klog("schema", "get", "versions")), second)
        expect("EntityNotFoundException" in self.klog("schema", "get", "versions:3", status=1), True)

    def wrong_key(self):
        error = self.klog("schema", "get", "versions", status=1, env={"AWS_SECRET_ACCESS_KEY": "wrong"})
        expect("InvalidSignatureException" in error, True)

    def check(self, name, function, *arguments):
        try:
            function(*arguments)
        except (AssertionError, LookupError, ValueError) as error:
            self.failed += 1
            print(f"FAIL glue: {name} -- {error}")
        else:
            self.passed += 1
            print(f"PASS glue: {name}")

    def run(self):
        for kind in SCHEMAS:
            for compression in COMPRESSIONS:
                self.check(f"{kind} in both directions, compression {compression}", self.round_trip, kind, compression)
        self.check("the messages of a Protobuf schema", self.messages)
        self.check("the latest and a named version", self.versions)
        self.check("a wrong secret key", self.wrong_key)


def main():
    binary, broker, jars = sys.argv[1:]
    with tempfile.TemporaryDirectory() as home:
        # No library may find the user's credentials, a proxy or an AWS host.
        path = os.environ["PATH"]
        os.environ.clear()
        os.environ.update(KEYS, PATH=path, HOME=home, AWS_REGION=REGION, AWS_DEFAULT_REGION=REGION, AWS_EC2_METADATA_DISABLED="true")
        logging.getLogger("werkzeug").setLevel(logging.ERROR)
        server = make_server("127.0.0.1", 0, signed_only(create_backend_app("glue")))
        endpoint = f"http://127.0.0.1:{server.port}"
        os.environ["AWS_ENDPOINT_URL"] = endpoint
        threading.Thread(target=server.serve_forever, daemon=True).start()
        boto3.client("glue", endpoint_url=endpoint).create_registry(RegistryName=REGISTRY)

        source = Path(__file__).with_name("GlueSerde.java")
        command = ["java", "-Xmx256m", f"-Duser.home={home}", "-cp", f"{jars}/*", source, endpoint, REGION, REGISTRY]
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, encoding="utf-8") as java:
            lane = Lane(binary, broker, java)
            lane.run()
    print(f"{lane.passed} passed, {lane.failed} failed")
    return 1 if lane.failed else 0


if __name__ == "__main__":
    sys.exit(main())
