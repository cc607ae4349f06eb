import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.TreeSet;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.ListShareGroupOffsetsSpec;
import org.apache.kafka.clients.admin.ListStreamsGroupOffsetsSpec;
import org.apache.kafka.clients.admin.StreamsGroupMemberAssignment.TaskIds;

/**
 * Prints the state of all groups as sorted lines, with one fact per line.
 *
 * usage: GroupState BOOTSTRAP
 */
public class GroupState {
    static final TreeSet<String> LINES = new TreeSet<>();

    public static void main(String[] args) throws Exception {
        var stdout = System.out;
        // The client logs to System.out.
        System.setOut(System.err);
        try (Admin admin = Admin.create(Map.of("bootstrap.servers", args[0]))) {
            for (var listing : admin.listGroups().all().get()) {
                String group = listing.groupId();
                add(group, "type", listing.type().orElseThrow(), "protocol", listing.protocol());
                switch (listing.type().orElseThrow()) {
                    case SHARE -> share(admin, group);
                    case STREAMS -> streams(admin, group);
                    default -> consumer(admin, group);
                }
            }
        }
        LINES.forEach(stdout::println);
    }

    static void consumer(Admin admin, String group) throws Exception {
        var description = admin.describeConsumerGroups(List.of(group)).all().get().get(group);
        add(group, "state", description.groupState(), "assignor", description.partitionAssignor());
        description.groupEpoch().ifPresent(epoch -> add(group, "epoch", "group", epoch));
        description.targetAssignmentEpoch().ifPresent(epoch -> add(group, "epoch", "assignment", epoch));
        for (var member : description.members()) {
            String id = member.consumerId();
            member.memberEpoch().ifPresent(epoch -> add(group, "epoch", id, epoch));
            add(group, "member", id, member.groupInstanceId(), member.clientId(), member.host());
            member.assignment().topicPartitions().forEach(partition -> add(group, "assigned", id, partition));
        }
        admin.listConsumerGroupOffsets(group).partitionsToOffsetAndMetadata().get()
                .forEach((partition, offset) -> add(group, "offset", partition, offset));
    }

    static void share(Admin admin, String group) throws Exception {
        var description = admin.describeShareGroups(List.of(group)).all().get().get(group);
        add(group, "state", description.groupState());
        add(group, "epoch", "group", description.groupEpoch());
        add(group, "epoch", "assignment", description.targetAssignmentEpoch());
        for (var member : description.members()) {
            add(group, "epoch", member.consumerId(), member.memberEpoch());
            add(group, "member", member.consumerId(), member.clientId(), member.host());
            member.assignment().topicPartitions().forEach(partition -> add(group, "assigned", member.consumerId(), partition));
        }
        admin.listShareGroupOffsets(Map.of(group, new ListShareGroupOffsetsSpec())).partitionsToOffsetInfo(group).get()
                .forEach((partition, info) -> {
                    // Apache Kafka's start offset may stay behind the last acknowledged records.
                    long lag = info.lag().orElseThrow();
                    add(group, "offset", partition, lag == 0 ? "end" : info.startOffset(), "lag", lag);
                });
    }

    static void streams(Admin admin, String group) throws Exception {
        var description = admin.describeStreamsGroups(List.of(group)).all().get().get(group);
        add(group, "state", description.groupState());
        add(group, "epoch", "group", description.groupEpoch());
        add(group, "epoch", "assignment", description.targetAssignmentEpoch());
        add(group, "topology", description.topologyEpoch());
        for (var subtopology : description.subtopologies()) {
            // The partition counts of internal topics are not stored, and Apache Kafka returns 0 after a restart.
            add(group, "subtopology", subtopology.toString().replaceAll("partitions=\\d+, ", ""));
        }
        for (var member : description.members()) {
            add(group, "epoch", member.memberId(), member.memberEpoch());
            add(group, "member", member.memberId(), member.processId(), member.clientId());
            tasks(group, "active", member.memberId(), member.assignment().activeTasks());
            tasks(group, "standby", member.memberId(), member.assignment().standbyTasks());
        }
        admin.listStreamsGroupOffsets(Map.of(group, new ListStreamsGroupOffsetsSpec())).partitionsToOffsetAndMetadata(group).get()
                .forEach((partition, offset) -> add(group, "offset", partition, offset.offset()));
    }

    static void tasks(String group, String role, String member, List<TaskIds> tasks) {
        tasks.forEach(ids -> ids.partitions().forEach(index -> add(group, role, member, ids.subtopologyId() + "_" + index)));
    }

    static void add(Object... fields) {
        LINES.add(String.join(" ", Arrays.stream(fields).map(String::valueOf).toList()));
    }
}
