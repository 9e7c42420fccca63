import static org.junit.jupiter.api.Assertions.fail;

import klog.broker.Klog;
import klog.broker.KlogTest;
import org.junit.jupiter.api.Test;

/** Fails on purpose. ../run checks that Maven's output has the warnings of both clusters. */
@KlogTest(configs = {"num.io.threads=1", "node.id=7"})
class Failing {
    static final Klog IN_FIELD = Klog.builder().config("background.threads", 1).start();

    @Test
    void fails(Klog klog) {
        fail("on purpose");
    }
}
