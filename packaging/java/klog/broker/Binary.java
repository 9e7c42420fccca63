package klog.broker;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.IOException;
import java.io.InputStream;
import java.io.OutputStream;
import java.nio.file.FileAlreadyExistsException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.attribute.PosixFilePermissions;

/** Finds the klog binary: the one that the variable KLOG names, or else the jar's, which is extracted on first use. */
final class Binary {
    private static Path extracted;

    private Binary() {}

    static synchronized String path() {
        String override = variable("KLOG", "");
        if (!override.isEmpty()) return override;
        try {
            if (extracted == null) extracted = extract();
        } catch (IOException error) {
            throw new KlogException("cannot extract the klog binary: " + error + "; set XDG_CACHE_HOME to a writable directory", error);
        }
        return extracted.toString();
    }

    private static Path extract() throws IOException {
        String platform = (System.getProperty("os.name") + "-" + System.getProperty("os.arch")).replace("Linux", "linux");
        String resources = platform.replace("amd64", "x86_64").replace("Mac OS X-aarch64", "darwin-arm64") + "/";
        String version;
        try (InputStream digest = Binary.class.getResourceAsStream(resources + "sha256")) {
            if (digest == null) throw new KlogException("the klog-broker jar has no binary for " + platform, null);
            version = new String(digest.readAllBytes(), UTF_8);
        }

        String cache = variable("XDG_CACHE_HOME", variable("HOME", System.getProperty("user.home")) + "/.cache");
        try {
            return extractTo(Path.of(cache, "klog", "bin", version), resources);
        } catch (IOException unwritable) {
            // The directory is new and private, because another user could plant a binary under a predictable name.
            Path directory = Files.createTempDirectory("klog-bin");
            directory.toFile().deleteOnExit();
            directory.resolve("klog").toFile().deleteOnExit();
            return extractTo(directory, resources);
        }
    }

    private static Path extractTo(Path directory, String resources) throws IOException {
        Path binary = directory.resolve("klog").toAbsolutePath();
        if (Files.isExecutable(binary)) return binary;

        // Other JVMs may be extracting it too.
        Path partial = Files.createTempFile(Files.createDirectories(directory), "klog", ".partial");
        try (InputStream content = Binary.class.getResourceAsStream(resources + "klog")) {
            try (OutputStream output = Files.newOutputStream(partial)) {
                content.transferTo(output);
            }
            Files.setPosixFilePermissions(partial, PosixFilePermissions.fromString("rwxr-xr-x"));
            // Replacing a binary that another JVM already runs would stop that cluster from starting its nodes.
            Files.createLink(binary, partial);
        } catch (FileAlreadyExistsException lostRace) {
            return binary;
        } finally {
            Files.delete(partial);
        }
        return binary;
    }

    private static String variable(String name, String fallback) {
        String value = System.getenv(name);
        return value == null || value.isEmpty() ? fallback : value;
    }
}
