// Runs AWS's Kafka serializer and deserializer for check.py. Each line of stdin is a request in JSON, and gets one line of stdout.
// Usage: GlueSerde ENDPOINT REGION REGISTRY

import com.amazonaws.services.schemaregistry.deserializers.GlueSchemaRegistryKafkaDeserializer;
import com.amazonaws.services.schemaregistry.deserializers.protobuf.ProtobufSchemaParser;
import com.amazonaws.services.schemaregistry.serializers.GlueSchemaRegistryKafkaSerializer;
import com.amazonaws.services.schemaregistry.serializers.json.JsonDataWithSchema;
import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.google.protobuf.Descriptors.Descriptor;
import com.google.protobuf.DynamicMessage;
import com.google.protobuf.TextFormat;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.util.Base64;
import java.util.HashMap;
import java.util.Map;
import org.apache.avro.Schema;
import org.apache.avro.generic.GenericDatumReader;
import org.apache.avro.io.DecoderFactory;
import software.amazon.awssdk.auth.credentials.AwsCredentialsProvider;
import software.amazon.awssdk.auth.credentials.EnvironmentVariableCredentialsProvider;

public class GlueSerde {
    private static final ObjectMapper JSON = new ObjectMapper();
    private static final AwsCredentialsProvider CREDENTIALS = EnvironmentVariableCredentialsProvider.create();

    public static void main(String[] args) throws Exception {
        Map<String, Object> config = Map.of("endpoint", args[0], "region", args[1], "registry.name", args[2],
                "schemaAutoRegistrationEnabled", true, "avroRecordType", "GENERIC_RECORD", "protobufMessageType", "DYNAMIC_MESSAGE");
        var deserializer = new GlueSchemaRegistryKafkaDeserializer(CREDENTIALS, config);
        var input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = input.readLine(); line != null; line = input.readLine()) {
            JsonNode request = JSON.readTree(line);
            Map<String, String> response;
            try {
                String result = request.has("bytes") ? read(deserializer, request) : write(config, request);
                response = Map.of("result", result);
            } catch (Exception error) {
                error.printStackTrace();
                response = Map.of("error", error.toString());
            }
            System.out.write(JSON.writeValueAsBytes(response));
            System.out.println();
        }
    }

    private static String read(GlueSchemaRegistryKafkaDeserializer deserializer, JsonNode request) throws Exception {
        return switch (deserializer.deserialize("any", request.get("bytes").binaryValue())) {
            case JsonDataWithSchema json -> json.getPayload();
            case DynamicMessage message -> message.getDescriptorForType().getName() + ": " + TextFormat.shortDebugString(message);
            case Object avro -> avro.toString();
        };
    }

    private static String write(Map<String, Object> common, JsonNode request) throws Exception {
        String format = request.get("format").asText();
        String schema = request.get("schema").asText();
        String text = request.get("text").asText();
        Object data = switch (format) {
            case "AVRO" -> {
                Schema parsed = new Schema.Parser().parse(schema);
                yield new GenericDatumReader<>(parsed).read(null, DecoderFactory.get().jsonDecoder(parsed, text));
            }
            case "JSON" -> JsonDataWithSchema.builder(schema, text).build();
            default -> message(schema, text);
        };

        var config = new HashMap<>(common);
        config.put("dataFormat", format);
        config.put("compression", request.get("compression").asText());
        var serializer = new GlueSchemaRegistryKafkaSerializer(CREDENTIALS, config);
        return Base64.getEncoder().encodeToString(serializer.serialize(request.get("topic").asText(), data));
    }

    /** Parses `NAME: FIELDS`, where the fields are in Protobuf's text format. */
    private static DynamicMessage message(String schema, String text) throws Exception {
        String[] parts = text.split(": ", 2);
        var file = ProtobufSchemaParser.parse(schema, "shop.proto");
        Descriptor type = null;
        for (String name : parts[0].split("\\.")) {
            type = type == null ? file.findMessageTypeByName(name) : type.findNestedTypeByName(name);
        }
        var builder = DynamicMessage.newBuilder(type);
        TextFormat.merge(parts[1], builder);
        return builder.build();
    }
}
