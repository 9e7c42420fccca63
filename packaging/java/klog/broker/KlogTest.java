package klog.broker;

import java.lang.annotation.ElementType;
import java.lang.annotation.Inherited;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;
import org.junit.jupiter.api.extension.ExtendWith;

/**
 * Supplies a running cluster to each parameter of type {@link Klog}. On a class, all tests share one cluster. On a method, the test gets
 * its own. The elements are those of {@link Klog.Builder}.
 */
@Target({ElementType.TYPE, ElementType.METHOD})
@Retention(RetentionPolicy.RUNTIME)
@Inherited
@ExtendWith(KlogExtension.class)
public @interface KlogTest {
    /** The number of nodes. 0 selects the number in the file, or else 1. */
    int nodes() default 0;

    /** Broker configs, each as {@code KEY=VALUE}. */
    String[] configs() default {};

    /** Topics, each as {@code NAME[:PARTITIONS[:REPLICAS]]}. */
    String[] topics() default {};

    boolean registry() default false;

    boolean tls() default false;

    String sasl() default "";

    String file() default "";

    /** The port of the first node. 0 selects free ports. */
    int port() default 0;

    /** The id of the first node. -1 selects the ids in the file, or else 1. */
    int firstNodeId() default -1;

    String[] args() default {};
}
