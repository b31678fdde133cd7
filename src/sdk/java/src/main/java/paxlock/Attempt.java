package paxlock;

import java.util.concurrent.CompletableFuture;

/**
 * One transmission of a request. {@code replaced} completes when the attempt fails, the next one
 * starts or the request ends.
 */
record Attempt(int node, long sent, long waitTime, CompletableFuture<Void> replaced) {}
