import static java.nio.charset.StandardCharsets.UTF_8;

import io.etcd.jetcd.ByteSequence;
import io.etcd.jetcd.Client;
import io.etcd.jetcd.ClientBuilder;
import io.etcd.jetcd.KV;
import io.etcd.jetcd.KeyValue;
import io.etcd.jetcd.kv.TxnResponse;
import io.etcd.jetcd.lease.LeaseKeepAliveResponse;
import io.etcd.jetcd.op.Cmp;
import io.etcd.jetcd.op.CmpTarget;
import io.etcd.jetcd.op.Op;
import io.etcd.jetcd.options.GetOption;
import io.etcd.jetcd.options.PutOption;
import io.etcd.jetcd.options.WatchOption;
import io.etcd.jetcd.support.CloseableClient;
import io.etcd.jetcd.support.Observers;
import io.etcd.jetcd.watch.WatchEvent;
import io.etcd.jetcd.watch.WatchResponse;
import java.io.File;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.FutureTask;
import java.util.function.Consumer;
import java.util.function.Supplier;

/** Implements the programs of conformance/libraries/README.md with jetcd. */
final class Programs {
    private static final long TTL_SECONDS = 10;
    private static final long PAUSE_MS = 20;

    private final Client client;
    private final KV kv;
    /** Completes when standard input ends. */
    private final FutureTask<byte[]> input = new FutureTask<>(System.in::readAllBytes);

    private Programs(Client client) {
        this.client = client;
        this.kv = client.getKVClient();
        new Thread(input).start();
    }

    public static void main(String[] args) throws Exception {
        // The library's threads would keep the process alive.
        Thread.setDefaultUncaughtExceptionHandler((_, error) -> {
            error.printStackTrace();
            System.exit(1);
        });
        ClientBuilder builder = Client.builder().target("ip:///" + args[1]);
        if (args.length > 2) {
            File pem = new File(args[3]);
            builder.sslContext(tls -> tls.trustManager(new File(args[2])).keyManager(pem, pem));
            builder.user(bytes(args[4])).password(bytes(args[5]));
        }
        Programs programs = new Programs(builder.build());
        switch (args[0]) {
            case "lease" -> programs.lease();
            case "watch" -> programs.watch();
            case "op" -> programs.op();
            case "lock" -> programs.lock();
            default -> throw new IllegalArgumentException("unknown program " + args[0]);
        }
        System.exit(0);
    }

    private void lease() throws Exception {
        ByteSequence key = bytes("/cron/lock/job1");
        long id = client.getLeaseClient().grant(TTL_SECONDS).get().getID();
        CloseableClient renewals = renew(id);
        kv.put(key, ByteSequence.EMPTY, PutOption.builder().withLeaseId(id).build()).get();
        System.out.println("attached " + id);
        input.get();
        renewals.close();
        while (retry(() -> kv.get(key)).getCount() > 0) {
            Thread.sleep(10 * PAUSE_MS);
        }
        System.out.println("expired");
    }

    private void watch() throws Exception {
        ByteSequence key = bytes("/cron/jobs/job7");
        long next = kv.get(key).get().getHeader().getRevision() + 1;
        System.out.println("from " + next);
        input.get();
        CountDownLatch done = new CountDownLatch(1);
        Consumer<WatchResponse> print = response -> {
            for (WatchEvent event : response.getEvents()) {
                KeyValue changed = event.getKeyValue();
                if (event.getEventType() == WatchEvent.EventType.PUT) {
                    System.out.println("event put " + changed.getModRevision() + " " + changed.getValue());
                } else {
                    System.out.println("event delete " + changed.getModRevision());
                }
                if (changed.getValue().equals(bytes("end"))) {
                    done.countDown();
                }
            }
        };
        client.getWatchClient().watch(key, WatchOption.builder().withRevision(next).build(), print, Programs::report);
        done.await();
    }

    private void op() throws InterruptedException {
        for (long n = 0; !input.isDone(); n++) {
            ByteSequence key = bytes("/cron/jobs/job8/" + n);
            try {
                long revision = kv.put(key, bytes(n)).get().getHeader().getRevision();
                KeyValue found = retry(() -> kv.get(key)).getKvs().get(0);
                System.out.println("written %s %d %d %d %s"
                    .formatted(key, revision, found.getCreateRevision(), found.getModRevision(), found.getValue()));
            } catch (ExecutionException error) {
                report(error);
            }
            Thread.sleep(PAUSE_MS);
        }
    }

    private void lock() throws Exception {
        ByteSequence key = bytes("/cron/lock/job9");
        long id = client.getLeaseClient().grant(TTL_SECONDS).get().getID();
        CloseableClient renewals = renew(id);
        Cmp absent = new Cmp(key, Cmp.Op.EQUAL, CmpTarget.createRevision(0));
        Op put = Op.put(key, bytes(ProcessHandle.current().pid()), PutOption.builder().withLeaseId(id).build());
        Op get = Op.get(key, GetOption.DEFAULT);
        TxnResponse response;
        while (!(response = retry(() -> kv.txn().If(absent).Then(put).Else(get).commit())).isSucceeded()) {
            System.out.println("taken " + response.getGetResponses().get(0).getKvs().get(0).getValue());
            Thread.sleep(10 * PAUSE_MS);
        }
        System.out.println("working");
        input.get();
        renewals.close();
        client.getLeaseClient().revoke(id).get();
    }

    private CloseableClient renew(long id) {
        Consumer<LeaseKeepAliveResponse> print =
            response -> System.out.println("renewed " + response.getID() + " " + response.getTTL());
        return client.getLeaseClient()
            .keepAlive(id, Observers.<LeaseKeepAliveResponse>builder().onNext(print).onError(Programs::report).build());
    }

    private static <T> T retry(Supplier<CompletableFuture<T>> call) throws InterruptedException {
        while (true) {
            try {
                return call.get().get();
            } catch (ExecutionException error) {
                report(error);
            }
            Thread.sleep(10 * PAUSE_MS);
        }
    }

    private static void report(Throwable error) {
        System.out.println("error " + error);
    }

    private static ByteSequence bytes(Object value) {
        return ByteSequence.from(value.toString(), UTF_8);
    }
}
