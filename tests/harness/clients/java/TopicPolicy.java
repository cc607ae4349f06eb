import java.util.List;
import java.util.Map;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.errors.PolicyViolationException;
import org.apache.kafka.server.policy.AlterConfigPolicy;
import org.apache.kafka.server.policy.CreateTopicPolicy;

/** A broker plugin that refuses the topic configs in `test.policy.refused.configs`, as managed services do. */
public class TopicPolicy implements CreateTopicPolicy, AlterConfigPolicy {
    private List<String> refused;

    @Override
    public void configure(Map<String, ?> configs) {
        refused = List.of(configs.get("test.policy.refused.configs").toString().split(","));
    }

    @Override
    public void validate(CreateTopicPolicy.RequestMetadata request) {
        check(request.topic(), request.configs());
    }

    @Override
    public void validate(AlterConfigPolicy.RequestMetadata request) {
        if (request.resource().type() == ConfigResource.Type.TOPIC) {
            check(request.resource().name(), request.configs());
        }
    }

    private void check(String topic, Map<String, String> configs) {
        // A broker creates these topics through the controller, with configs of its own.
        if (topic.equals("__consumer_offsets") || topic.equals("__transaction_state")) {
            return;
        }
        for (String name : refused) {
            if (configs.containsKey(name)) {
                throw new PolicyViolationException("The policy does not allow setting " + name + ".");
            }
        }
    }

    @Override
    public void close() {}
}
