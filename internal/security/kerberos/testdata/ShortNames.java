import java.util.ArrayList;
import java.util.List;
import java.util.Random;
import org.apache.kafka.common.security.kerberos.KerberosName;
import org.apache.kafka.common.security.kerberos.KerberosShortNamer;

/**
 * Generates rules and principals, and prints how Kafka maps them:
 * java -cp kafka-clients.jar ShortNames.java 1000 > shortnames.txt
 */
public class ShortNames {
    static final Random RANDOM = new Random(1);

    public static void main(String[] args) throws Exception {
        var out = new java.io.PrintStream(System.out, true, "UTF-8");
        for (int i = 0; i < Integer.parseInt(args[0]); i++) {
            List<String> rules = new ArrayList<>();
            for (int n = 1 + RANDOM.nextInt(3); n > 0; n--) rules.add(rule());
            String principal = pick("alice", "App.Billing", "svc-kafka_01", "HOST$", "stra\u00dfe", "aaa")
                + pick("", "", "", "/b1.example.com", "/ADMIN", "/admin", "/a/b")
                + pick("@EXAMPLE.COM", "@EXAMPLE.COM", "@example.com", "@AD.EXAMPLE.COM");
            out.println(String.join(",", rules) + "\t" + principal + "\t" + map(rules, principal));
        }
    }

    static String map(List<String> rules, String principal) {
        KerberosShortNamer namer;
        try {
            namer = KerberosShortNamer.fromUnparsedRules("EXAMPLE.COM", rules);
        } catch (IllegalArgumentException e) {
            return "invalid";
        }
        try {
            return "user:" + namer.shortName(KerberosName.parse(principal));
        } catch (java.io.IOException | IllegalArgumentException e) {
            return "rejected";
        }
    }

    static String rule() {
        if (RANDOM.nextInt(5) == 0) return "DEFAULT";
        if (RANDOM.nextInt(50) == 0) return pick("DEFAULT/L", "RULE:[:$1]", "RULE:[1:$1]/LU", "RULE:[1:$1]((a))", "RULE:[1:$1]s/a/b", "RULE:[1:$1](*)");
        String format = pick("1:$1", "1:$1@$0", "1:$0_$1", "1:x$01", "2:$1", "2:$1@$0", "2:$2-$1", "2:$1/$2@$0", "3:$1");
        String filter = pick("", "", "", "(.*)", "(.*@EXAMPLE.COM)", "(^.*@AD\\.EXAMPLE\\.COM$)", "([a-z]+)", "(App.*|svc.*)", "(\\w+)", "(a)", "()");
        String substitution = pick("", "", "s/@.*//", "s/@.*//", "s/.*/all/", "s/a/b/", "s/a*/-/", "s/^(.)(.*)$/$2$1/", "s/[^a-z]/_/",
            "s/App\\.(.*)/$1/", "s/(?i)A+?/$0$0/", "s//./", "s/\\$$/\\$1/", "s/(a)|(b)/$2$10/", "s/\\b/:/", "s/.+//");
        return "RULE:[" + format + "]" + filter + substitution + (substitution.isEmpty() ? "" : pick("", "g")) + pick("", "", "/", "/L", "/U", "L", "U");
    }

    static String pick(String... choices) {
        return choices[RANDOM.nextInt(choices.length)];
    }
}
