package klog.broker;

/** klog failed. The message includes klog's own. */
public final class KlogException extends RuntimeException {
    private static final long serialVersionUID = 1;

    KlogException(String message, Throwable cause) {
        super(message, cause);
    }
}
