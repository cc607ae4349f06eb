import java.util.Arrays;

/**
 * Runs Kafka's storage tool and then its server in one JVM, because they load the same classes.
 *
 * usage: FormatAndServe PROPERTIES [STORAGE_TOOL_ARG]...
 */
public class FormatAndServe {
    public static void main(String[] args) {
        if (args.length > 1 && kafka.tools.StorageTool.execute(Arrays.copyOfRange(args, 1, args.length), System.out) != 0) {
            System.exit(1);
        }
        kafka.Kafka.main(new String[] {args[0]});
    }
}
