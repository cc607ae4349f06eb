import com.fasterxml.jackson.core.JsonGenerator;
import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.node.ArrayNode;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.io.BufferedReader;
import java.io.ByteArrayOutputStream;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.lang.reflect.Field;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.Base64;
import java.util.LinkedHashMap;
import java.util.List;
import org.apache.avro.AvroRuntimeException;
import org.apache.avro.Schema;
import org.apache.avro.SchemaCompatibility;
import org.apache.avro.generic.GenericDatumReader;
import org.apache.avro.generic.GenericDatumWriter;
import org.apache.avro.io.DecoderFactory;
import org.apache.avro.io.EncoderFactory;
import org.apache.avro.io.JsonEncoder;

/**
 * Reports what Apache Avro's Java library makes of schemas and payloads. Each line of the input is a case,
 * {references, reader, writer, payloads}, and each line of the output is the result of one case.
 */
public class AvroOracle {
    public static void main(String[] args) throws Exception {
        ObjectMapper mapper = new ObjectMapper();
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        PrintStream out = new PrintStream(System.out, false, StandardCharsets.UTF_8);
        for (String line; (line = in.readLine()) != null; ) {
            JsonNode input = mapper.readTree(line);
            ObjectNode result = mapper.createObjectNode();
            Schema reader = parse(input, "reader", result.putObject("reader"));
            Schema writer = parse(input, "writer", result.putObject("writer"));
            if (reader != null && writer != null) {
                compare(reader, writer, result.putArray("kinds"));
                ArrayNode values = result.putArray("values");
                for (JsonNode payload : input.get("payloads")) {
                    values.add(toJson(writer, Base64.getDecoder().decode(payload.asText())));
                }
            }
            out.println(result);
        }
        out.flush();
    }

    @SuppressWarnings("deprecation")
    static Schema parse(JsonNode input, String role, ObjectNode result) {
        Schema.Parser parser = new Schema.Parser().setValidateDefaults(false);
        List<Schema> references = new ArrayList<>();
        try {
            input.get("references").forEach(text -> references.add(parser.parse(text.asText())));
            Schema schema = parser.parse(input.get(role).asText());
            result.put("canonical", schema.toString(references, false)).put("resolved", schema.toString());
            return schema;
        } catch (RuntimeException e) {
            result.put("error", e.toString());
            return null;
        }
    }

    static void compare(Schema reader, Schema writer, ArrayNode kinds) {
        try {
            SchemaCompatibility.checkReaderWriterCompatibility(reader, writer).getResult().getIncompatibilities()
                .forEach(found -> kinds.add(found.getType().name()));
        } catch (AvroRuntimeException e) {
            kinds.add(e.getMessage().contains("matches multiple fields") ? "AMBIGUOUS_FIELD_ALIAS" : e.toString());
        }
    }

    /** Returns the JSON encoding of a payload, or null if the library cannot handle the recursion in its schema. */
    @SuppressWarnings("deprecation")
    static String toJson(Schema schema, byte[] payload) throws Exception {
        GenericDatumReader<Object> reader = new GenericDatumReader<>(schema) {
            @Override
            protected Object newMap(Object old, int size) {
                return new LinkedHashMap<>();
            }
        };
        // The fast reader would not call newMap, and lose the order of the keys.
        reader.getData().setFastReaderEnabled(false);
        ByteArrayOutputStream json = new ByteArrayOutputStream();
        try {
            Object value = reader.read(null, DecoderFactory.get().binaryDecoder(payload, null));
            JsonEncoder encoder = EncoderFactory.get().jsonEncoder(schema, json);
            // Prints floats as JDK 19 and later do. Earlier versions sometimes print a needless digit.
            Field generator = JsonEncoder.class.getDeclaredField("out");
            generator.setAccessible(true);
            ((JsonGenerator) generator.get(encoder)).enable(JsonGenerator.Feature.USE_FAST_DOUBLE_WRITER);
            new GenericDatumWriter<>(schema).write(value, encoder);
            encoder.flush();
        } catch (NullPointerException | StackOverflowError e) {
            return null;
        }
        return json.toString(StandardCharsets.UTF_8);
    }
}
