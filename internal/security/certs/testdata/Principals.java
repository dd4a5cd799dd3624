import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.ArrayList;
import java.util.HexFormat;
import java.util.List;
import javax.security.auth.x500.X500Principal;
import org.apache.kafka.common.security.ssl.SslPrincipalMapper;

/**
 * Prints how Kafka names the subjects of certificates. Standard input has subjects in DER, as hexadecimal digits, and after an empty line rules of
 * ssl.principal.mapping.rules. The output has each line again with its result: java -cp kafka-clients.jar Principals.java
 */
public class Principals {
    public static void main(String[] args) throws Exception {
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in, "UTF-8"));
        java.io.PrintStream out = new java.io.PrintStream(System.out, true, "UTF-8");
        List<String> names = new ArrayList<>();
        for (String line; !(line = in.readLine()).isEmpty(); ) {
            names.add(new X500Principal(HexFormat.of().parseHex(line)).getName());
            out.println(line + "\t" + quoted(names.get(names.size() - 1)));
        }
        out.println();
        for (String line; (line = in.readLine()) != null; ) {
            SslPrincipalMapper mapper = SslPrincipalMapper.fromRules(line);
            for (int i = 0; i < names.size(); i++) {
                String user;
                try {
                    user = quoted(mapper.getName(names.get(i)));
                } catch (java.io.IOException e) {
                    user = "none";
                }
                out.println(line + "\t" + i + "\t" + user);
            }
        }
    }

    /** A line without control characters, which Go's strconv.Unquote reads. */
    static String quoted(String s) {
        StringBuilder b = new StringBuilder("\"");
        for (char c : s.toCharArray()) {
            if (c == '"' || c == '\\') b.append('\\').append(c);
            else if (c < ' ') b.append(String.format("\\x%02x", (int) c));
            else b.append(c);
        }
        return b.append('"').toString();
    }
}
