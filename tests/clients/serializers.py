"""Round-trips Avro, Protobuf and JSON Schema records, with references, between klog and Confluent's Python serializers.

Usage: serializers.py KLOG BROKER REGISTRY_URL
"""

import json
import subprocess
import sys
import tempfile
from datetime import UTC, datetime
from decimal import Decimal
from pathlib import Path

from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.schema_registry import Schema, SchemaReference, SchemaRegistryClient, header_schema_id_serializer
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.confluent.type import decimal_pb2
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import descriptor_pb2, descriptor_pool, duration_pb2, message_factory, struct_pb2, timestamp_pb2, wrappers_pb2
from grpc_tools import protoc

SCHEMAS = Path(__file__).resolve().parent / "schemas"
TIMEOUT_S = 60
GENERATED_COUNT = 200
ORDER_JSON = '{"id":9007199254740993,"customer":{"name":"Zoë"},"placed_at":"2026-01-31T12:00:00.250Z","total":-1.25,"note":"gift"}'
ORDER = json.loads(ORDER_JSON) | {"placed_at": datetime(2026, 1, 31, 12, 0, 0, 250_000, UTC), "total": Decimal("-1.25")}


def protobuf_classes(*names):
    """Compiles the .proto files with protoc, so that the descriptors do not come from klog."""
    known = descriptor_pb2.FileDescriptorSet()
    for module in decimal_pb2, duration_pb2, struct_pb2, timestamp_pb2, wrappers_pb2:
        module.DESCRIPTOR.CopyToProto(known.file.add())
    pool = descriptor_pool.Default()
    with tempfile.TemporaryDirectory() as directory:
        imports, output = Path(directory, "imports"), Path(directory, "output")
        imports.write_bytes(known.SerializeToString())
        files = ["customer.proto", "order.proto", "payment.proto"]
        expect(protoc.main(["protoc", f"-I{SCHEMAS}", f"--descriptor_set_in={imports}", f"-o{output}", *files]), 0)
        for file in descriptor_pb2.FileDescriptorSet.FromString(output.read_bytes()).file:
            pool.Add(file)
    return [message_factory.GetMessageClass(pool.FindMessageTypeByName(name)) for name in names]


def expect(got, want):
    if got != want:
        raise AssertionError(f"want {want!r} got {got!r}")


class Lane:
    def __init__(self, binary, broker, url):
        self.binary, self.broker, self.url = binary, broker, url
        self.registry = SchemaRegistryClient({"url": url})
        self.producer = Producer({"bootstrap.servers": broker})
        self.consumer = Consumer({"bootstrap.servers": broker, "group.id": "serializers", "fetch.wait.max.ms": 10})
        self.passed = self.failed = 0

    def klog(self, *arguments, stdin=""):
        command = [self.binary, *arguments, "-q", "-b", self.broker, "--registry", self.url]
        return subprocess.run(command, input=stdin, stdout=subprocess.PIPE, encoding="utf-8", timeout=TIMEOUT_S, check=True).stdout

    def with_reference(self, schema_type, extension, name):
        subject = f"python-customer.{extension}"
        self.registry.register_schema(subject, Schema((SCHEMAS / f"customer.{extension}").read_text(), schema_type))
        return Schema((SCHEMAS / f"order.{extension}").read_text(), schema_type, [SchemaReference(name, subject, 1)])

    def python_to_klog(self, topic, serializer, value, text):
        headers = []
        payload = serializer(value, SerializationContext(topic, MessageField.VALUE, headers))
        expect(bool(headers), topic.endswith("header"))
        self.producer.produce(topic, payload, headers=headers)
        expect(self.producer.flush(TIMEOUT_S), 0)
        expect(json.loads(self.klog("consume", topic, "-e", "-s", "auto")), json.loads(text))

    def klog_to_python(self, topic, schema, deserializer, value, text):
        self.klog("produce", topic, "-p", "0", "--value-schema", schema, stdin=text)
        self.consumer.assign([TopicPartition(topic, 0, 0)])
        expect(deserializer(self.consumer.poll(TIMEOUT_S).value(), SerializationContext(topic, MessageField.VALUE)), value)

    def generated_to_python(self, topic, file, deserializer, field):
        self.klog("produce", topic, "-p", "0", "--value-schema", SCHEMAS / file, "--generate", "--seed", "1", f"--count={GENERATED_COUNT}")
        self.consumer.assign([TopicPartition(topic, 0, 0)])
        for number in range(1, GENERATED_COUNT + 1):
            payment = deserializer(self.consumer.poll(TIMEOUT_S).value(), SerializationContext(topic, MessageField.VALUE))
            expect((field(payment, "id"), field(field(payment, "customer"), "email").split("@")[1]), (number, "example.com"))

    def check(self, direction, topic, *arguments):
        try:
            direction(topic, *arguments)
        except Exception as error:
            self.failed += 1
            print(f"FAIL serializers: {direction.__name__} {topic} -- {error!r}")
        else:
            self.passed += 1
            print(f"PASS serializers: {direction.__name__} {topic}")

    def run(self):
        registry = self.registry
        avro, json_schema = self.with_reference("AVRO", "avsc", "shop.Customer"), self.with_reference("JSON", "json", "customer.json")
        order, parcel, payment = protobuf_classes("shop.Order", "shop.Shipment.Parcel", "bank.Payment")
        total = decimal_pb2.Decimal(value=b"\x83", precision=3, scale=2)

        def as_avro(schema):
            return lambda conf: AvroSerializer(registry, schema, conf=conf), AvroDeserializer(registry)

        def as_protobuf(message):
            return lambda conf: ProtobufSerializer(message, registry, conf), ProtobufDeserializer(message, {}, registry)

        as_json = lambda conf: JSONSerializer(json_schema, registry, conf=conf), JSONDeserializer(None, schema_registry_client=registry)
        for name, file, message, (serializer, deserializer), value, text in [
            ("avro", "order.avsc", "", as_avro(avro), ORDER, ORDER_JSON),
            ("avro-bytes", None, "", as_avro('"bytes"'), b"abc", '"abc"'),
            ("json", "order.json", "", as_json, json.loads(ORDER_JSON), ORDER_JSON),
            ("protobuf", "order.proto", "", as_protobuf(order), order(**ORDER | {"total": total}), ORDER_JSON),
            ("protobuf-nested", "order.proto", "#Shipment.Parcel", as_protobuf(parcel), parcel(grams=5), '{"grams":5}'),
        ]:
            self.check(self.python_to_klog, f"{name}-prefix", serializer({}), value, text)
            self.check(
                self.python_to_klog, f"{name}-header", serializer({"schema.id.serializer": header_schema_id_serializer}), value, text
            )
            self.check(self.klog_to_python, f"{name}-subject", f"{name}-prefix-value{message}", deserializer, value, text)
            if file:
                self.check(self.klog_to_python, f"{name}-file", f"{SCHEMAS / file}{message}", deserializer, value, text)
        for extension, deserializer, field in [
            ("avsc", AvroDeserializer(registry), dict.get),
            ("json", JSONDeserializer(None, schema_registry_client=registry), dict.get),
            ("proto", ProtobufDeserializer(payment, {}, registry), getattr),
        ]:
            self.check(self.generated_to_python, f"generated-{extension}", f"payment.{extension}", deserializer, field)
        self.consumer.close()


def main():
    lane = Lane(*sys.argv[1:])
    lane.run()
    print(f"{lane.passed} passed, {lane.failed} failed")
    return 1 if lane.failed else 0


if __name__ == "__main__":
    sys.exit(main())
