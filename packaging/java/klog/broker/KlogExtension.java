package klog.broker;

import java.lang.reflect.Field;
import java.lang.reflect.Modifier;
import java.nio.file.Path;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import org.junit.jupiter.api.extension.AfterEachCallback;
import org.junit.jupiter.api.extension.ExtensionContext;
import org.junit.jupiter.api.extension.ParameterContext;
import org.junit.jupiter.api.extension.ParameterResolver;
import org.junit.platform.commons.support.AnnotationSupport;
import org.junit.platform.commons.support.HierarchyTraversalMode;
import org.junit.platform.commons.support.ReflectionSupport;

/**
 * Resolves {@link Klog} parameters for the closest {@link KlogTest}. Without that annotation, each class gets a cluster of one node.
 *
 * <p>The failure of a test gets the brokers' warnings as a suppressed exception, also for a cluster in a static field.
 */
@SuppressWarnings("deprecation") // JUnit 5 lacks the replacements of JUnit 6
public final class KlogExtension implements ParameterResolver, AfterEachCallback {
    private static final ExtensionContext.Namespace NAMESPACE = ExtensionContext.Namespace.create(KlogExtension.class);

    @Override
    public boolean supportsParameter(ParameterContext parameter, ExtensionContext context) {
        return parameter.getParameter().getType() == Klog.class;
    }

    @Override
    public Klog resolveParameter(ParameterContext parameter, ExtensionContext context) {
        ExtensionContext scope = context;
        while (annotation(scope).isEmpty() && scope.getParent().flatMap(ExtensionContext::getTestClass).isPresent()) {
            scope = scope.getParent().get();
        }
        Klog.Builder builder = annotation(scope).map(KlogExtension::builder).orElseGet(Klog::builder);
        // A store also returns the values of its ancestors, so the key must differ between scopes.
        return scope.getStore(NAMESPACE).getOrComputeIfAbsent(scope.getUniqueId(), key -> new Stored(builder.start()), Stored.class).klog;
    }

    @Override
    public void afterEach(ExtensionContext context) throws Exception {
        Optional<Throwable> failure = context.getExecutionException();
        if (failure.isEmpty()) return;
        for (Klog klog : clusters(context)) {
            String lines = klog.brokerWarnings();
            if (lines.isEmpty()) continue;
            KlogException note = new KlogException("warnings of the klog brokers at " + klog.brokers() + ":\n" + lines, null);
            note.setStackTrace(new StackTraceElement[0]);
            failure.get().addSuppressed(note);
        }
    }

    /** Returns the clusters of a test and of the classes around it. */
    private static Set<Klog> clusters(ExtensionContext context) throws Exception {
        Set<Klog> clusters = new LinkedHashSet<>();
        for (ExtensionContext scope = context; scope != null; scope = scope.getParent().orElse(null)) {
            Stored stored = scope.getStore(NAMESPACE).get(scope.getUniqueId(), Stored.class);
            if (stored != null) clusters.add(stored.klog);
            for (Field field : scope.getTestClass().map(KlogExtension::staticClusterFields).orElse(List.of())) {
                clusters.add((Klog) ReflectionSupport.tryToReadFieldValue(field, null).get());
            }
        }
        clusters.remove(null);
        return clusters;
    }

    private static List<Field> staticClusterFields(Class<?> testClass) {
        return ReflectionSupport.findFields(
                testClass,
                field -> field.getType() == Klog.class && Modifier.isStatic(field.getModifiers()),
                HierarchyTraversalMode.TOP_DOWN);
    }

    private static Optional<KlogTest> annotation(ExtensionContext context) {
        return AnnotationSupport.findAnnotation(context.getElement(), KlogTest.class);
    }

    private static Klog.Builder builder(KlogTest options) {
        Klog.Builder builder = Klog.builder().topics(options.topics()).args(options.args());
        for (String config : options.configs()) builder.args("--set=" + config);
        if (options.nodes() != 0) builder.nodes(options.nodes());
        if (options.port() != 0) builder.port(options.port());
        if (options.firstNodeId() != -1) builder.firstNodeId(options.firstNodeId());
        if (options.registry()) builder.registry();
        if (options.tls()) builder.tls();
        if (!options.sasl().isEmpty()) builder.sasl(options.sasl());
        if (!options.file().isEmpty()) builder.file(Path.of(options.file()));
        return builder;
    }

    /** JUnit closes this when the scope ends. It looks for AutoCloseable since version 5.13. */
    private static final class Stored implements ExtensionContext.Store.CloseableResource, AutoCloseable {
        final Klog klog;

        Stored(Klog klog) {
            this.klog = klog;
        }

        @Override
        public void close() {
            klog.close();
        }
    }
}
