package klog.broker;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.io.InputStream;
import java.io.OutputStream;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;

/** A running klog process whose output is collected in the background. */
final class Command {
    final Output stdout;
    final Output stderr;
    private final Process process;
    private final boolean isJson;

    Command(List<String> args, Map<String, String> env) {
        List<String> words = new ArrayList<>(args);
        words.add(0, Binary.path());
        ProcessBuilder builder = new ProcessBuilder(words);
        builder.environment().putAll(env);
        try {
            process = builder.start();
        } catch (IOException error) {
            throw new KlogException("cannot run klog: " + error.getMessage(), error);
        }
        stdout = new Output(process.getInputStream());
        stderr = new Output(process.getErrorStream());
        isJson = args.contains("--json");
    }

    /** Writes and closes stdin, waits for the process to exit, and returns its stdout. {@code what} starts the message of a failure. */
    String finish(byte[] input, String what) {
        try (OutputStream stdin = process.getOutputStream()) {
            stdin.write(input);
        } catch (IOException ignored) {
            // klog may exit without reading its input. The exit code tells whether that is a failure.
        }
        int code = await(process::waitFor);
        if (code == 0) return stdout.text();
        // With --json, the error is on stdout.
        String message = stderr.text() + (isJson ? stdout.text() : "");
        throw new KlogException(what + " (exit code " + code + "):\n" + message.strip(), null);
    }

    /** Sends SIGTERM. Process.destroy would also discard the remaining output. */
    void terminate() {
        process.toHandle().destroy();
    }

    private <T> T await(Callable<T> wait) {
        try {
            return wait.call();
        } catch (InterruptedException error) {
            terminate();
            Thread.currentThread().interrupt();
            throw new KlogException("interrupted while waiting for klog", error);
        } catch (Exception error) {
            throw new KlogException("cannot read the output of klog", error);
        }
    }

    /** One output stream of the process. */
    final class Output {
        private final CompletableFuture<String> first = new CompletableFuture<>();
        private final CompletableFuture<String> all = new CompletableFuture<>();

        Output(InputStream stream) {
            Thread reader = new Thread(() -> read(stream), "klog-output");
            reader.setDaemon(true);
            reader.start();
        }

        /** Waits for the first line. Returns an empty string if there is no output. */
        String firstLine() {
            return await(first::get);
        }

        /** Waits for the end of the stream and returns all of it. */
        String text() {
            return await(all::get);
        }

        private void read(InputStream stream) {
            ByteArrayOutputStream bytes = new ByteArrayOutputStream();
            try (stream) {
                for (int next = 0; next != '\n' && (next = stream.read()) != -1; ) bytes.write(next);
                first.complete(bytes.toString(UTF_8));
                stream.transferTo(bytes);
                all.complete(bytes.toString(UTF_8));
            } catch (IOException error) {
                first.completeExceptionally(error);
                all.completeExceptionally(error);
            }
        }
    }
}
