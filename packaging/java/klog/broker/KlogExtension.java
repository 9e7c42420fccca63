package klog.broker;

import java.nio.file.Path;
import java.util.Optional;
import org.junit.jupiter.api.extension.ExtensionContext;
import org.junit.jupiter.api.extension.ParameterContext;
import org.junit.jupiter.api.extension.ParameterResolver;
import org.junit.platform.commons.support.AnnotationSupport;

/** Resolves {@link Klog} parameters for the closest {@link KlogTest}. Without that annotation, each class gets a cluster of one node. */
public final class KlogExtension implements ParameterResolver {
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

    private static Optional<KlogTest> annotation(ExtensionContext context) {
        return AnnotationSupport.findAnnotation(context.getElement(), KlogTest.class);
    }

    private static Klog.Builder builder(KlogTest options) {
        Klog.Builder builder = Klog.builder().topics(options.topics()).args(options.args());
        for (String config : options.configs()) builder.args("--set=" + config);
        if (options.nodes() != 0) builder.nodes(options.nodes());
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
