import klog.broker.Klog;

/** Starts a cluster, prints its directory and sends SIGKILL to itself. */
public class Killed {
    public static void main(String[] args) throws Exception {
        System.out.println(Klog.builder().start().directory());
        new ProcessBuilder("sh", "-c", "kill -KILL " + ProcessHandle.current().pid()).start().waitFor();
    }
}
