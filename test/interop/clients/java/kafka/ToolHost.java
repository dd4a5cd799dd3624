import java.io.BufferedReader;
import java.io.ByteArrayInputStream;
import java.io.ByteArrayOutputStream;
import java.io.InputStreamReader;
import java.io.OutputStream;
import java.io.PrintStream;
import java.lang.reflect.InvocationTargetException;
import java.nio.charset.StandardCharsets;
import java.util.Arrays;
import java.util.Base64;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.locks.LockSupport;
import java.util.function.Function;

import org.apache.kafka.common.utils.internals.Exit;

/**
 * Runs Kafka's tools one after another in one JVM, because starting a JVM costs far more than most commands.
 *
 * A request is a line with the tool's input in Base64, its class and its arguments. The response is a line with the
 * exit code, and the output and the errors in Base64. Tabs separate the fields.
 */
public class ToolHost {
    /** One run of a tool. */
    static class Call {
        final ByteArrayOutputStream out = new ByteArrayOutputStream();
        final ByteArrayOutputStream err = new ByteArrayOutputStream();
        final List<Runnable> shutdownHooks = new CopyOnWriteArrayList<>();
        final CompletableFuture<Integer> exitCode = new CompletableFuture<>();
    }

    /** Threads inherit their call, so a thread that a tool leaves behind cannot write to a later call's output. */
    static final InheritableThreadLocal<Call> CALL = new InheritableThreadLocal<>();

    public static void main(String[] args) throws Exception {
        BufferedReader requests = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        PrintStream responses = System.out;
        System.setOut(redirected(call -> call.out));
        System.setErr(redirected(call -> call.err));
        Exit.setExitProcedure((code, message) -> exit(code));
        Exit.setShutdownHookAdder((name, hook) -> CALL.get().shutdownHooks.add(hook));

        for (String line = requests.readLine(); line != null; line = requests.readLine()) {
            String[] fields = line.split("\t", -1);
            Call call = new Call();
            CALL.set(call);
            System.setIn(new ByteArrayInputStream(Base64.getDecoder().decode(fields[0])));
            new Thread(() -> run(fields[1], Arrays.copyOfRange(fields, 2, fields.length))).start();
            int code = call.exitCode.join();
            call.shutdownHooks.forEach(Runnable::run);
            responses.println(code + "\t" + encode(call.out) + "\t" + encode(call.err));
        }
        Runtime.getRuntime().halt(0);
    }

    static void run(String tool, String[] args) {
        try {
            Class.forName(tool).getMethod("main", String[].class).invoke(null, (Object) args);
            CALL.get().exitCode.complete(0);
        } catch (Throwable e) {
            (e instanceof InvocationTargetException ? e.getCause() : e).printStackTrace();
            CALL.get().exitCode.complete(1);
        }
    }

    /** Like System.exit, it never returns. A tool would catch an exception and report it. */
    static void exit(int code) {
        CALL.get().exitCode.complete(code);
        while (true) {
            LockSupport.park();
        }
    }

    static PrintStream redirected(Function<Call, ByteArrayOutputStream> target) {
        return new PrintStream(new OutputStream() {
            @Override
            public void write(int b) {
                target.apply(CALL.get()).write(b);
            }

            @Override
            public void write(byte[] bytes, int offset, int length) {
                target.apply(CALL.get()).write(bytes, offset, length);
            }
        }, true, StandardCharsets.UTF_8);
    }

    static String encode(ByteArrayOutputStream text) {
        return Base64.getEncoder().encodeToString(text.toByteArray());
    }
}
