import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import java.util.TreeSet;
import javax.security.auth.login.AppConfigurationEntry;
import org.apache.kafka.common.security.oauthbearer.BrokerJwtValidator;
import org.apache.kafka.common.security.oauthbearer.OAuthBearerToken;

/** Validates the tokens in a file, one per line, against the keys at a JWKS URL, as Kafka's broker does. */
public class CheckTokens {
    public static void main(String[] args) throws Exception {
        var module = new AppConfigurationEntry("none", AppConfigurationEntry.LoginModuleControlFlag.REQUIRED, Map.of());
        try (var validator = new BrokerJwtValidator()) {
            validator.configure(Map.of(
                "sasl.oauthbearer.jwks.endpoint.url", args[0],
                "sasl.oauthbearer.expected.audience", List.of("kafka", "events"),
                "sasl.oauthbearer.expected.issuer", "https://idp.example",
                "sasl.oauthbearer.clock.skew.seconds", Integer.parseInt(args[2]),
                "sasl.oauthbearer.scope.claim.name", "scope",
                "sasl.oauthbearer.sub.claim.name", "sub"), "OAUTHBEARER", List.of(module));
            for (String line : Files.readAllLines(Path.of(args[1]))) {
                try {
                    OAuthBearerToken token = validator.validate(line);
                    System.out.println("takes " + token.principalName() + " " + token.lifetimeMs() + " "
                        + new TreeSet<>(token.scope()) + " " + token.startTimeMs());
                } catch (Exception error) {
                    System.out.println("refuses " + String.valueOf(error.getMessage()).replace('\n', ' '));
                }
            }
        }
    }
}
