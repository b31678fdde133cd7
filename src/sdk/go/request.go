package paxlock

import (
	"context"
	"fmt"
	"log/slog"
	mathrand "math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
)

const (
	inlineTime      = 50 * time.Millisecond // How long a request may ignore its context.
	requestTime     = 10 * time.Second      // Added to the wait. Outlasts a failover or a slow name lookup.
	silenceTime     = 2 * time.Second       // A node that does not reply for this long counts as failed.
	warningInterval = 10 * time.Second      // The retries of one request in between are logged at the debug level.
	longestWait     = 24 * time.Hour        // A longer wait takes several requests.
	listed          = 10                    // With many waiters, longer lists of the queue would be expensive.
)

// requester sends the requests of one acquisition or observer. With an id, it numbers every attempt.
type requester struct {
	client         *Client
	key, owner, id string
	ttl            time.Duration
	number         atomic.Int64
	hasReply       atomic.Bool
}

type request struct {
	commands  [][]any       // One command, or one for each key.
	limit     time.Time     // The request fails with ErrUnavailable then.
	waitUntil time.Time     // The command queues until then.
	blocks    time.Duration // How long another kind of command may delay its reply.
}

type reply struct {
	values        []any
	err           error
	sent          time.Time
	node, attempt int
}

// attempt is one transmission of a request. It has a slot until it is replaced.
type attempt struct {
	reply    reply
	commands [][]any
	wait     time.Duration
	slot     chan struct{}
	latest   context.Context
	cancel   context.CancelFunc
}

func (s *requester) newAttempt(req request, slot chan struct{}, count, node int) *attempt {
	a := &attempt{reply: reply{sent: time.Now(), node: node, attempt: count}, slot: slot}
	a.wait = min(time.Until(req.waitUntil), longestWait)
	a.commands = s.numbered(req.commands, a.wait)
	a.latest, a.cancel = context.WithCancel(context.Background())
	return a
}

func (a *attempt) replace() {
	if a != nil && a.latest.Err() == nil {
		a.cancel()
		<-a.slot
	}
}

func (s *requester) run(alive context.Context, a *attempt) reply {
	r := a.reply
	r.values, r.err = s.client.call(a.latest, alive, s.client.nodes[r.node], s.reserve(a.commands[0][0]), a.commands...)
	return r
}

// send returns the first reply to any attempt, unless the request is stopped before.
// The first attempt runs on the caller's goroutine, because a hand-off would double the CPU time of most requests.
func (s *requester) send(ctx context.Context, req request) reply {
	var first *attempt
	replies, slot := make(chan reply, 1), s.slotFor(req)
	if s.stopped(ctx, req) == nil {
		select {
		case slot <- struct{}{}:
			first = s.newAttempt(req, slot, 1, int(s.client.current.Load()))
		default:
		}
	}
	if first == nil {
		return s.retry(ctx, req, nil, replies)
	}
	alive, abort := context.WithCancel(context.Background())
	defer abort()
	result := make(chan reply, 1)
	slow := afterFunc(inlineTime, func() { result <- s.retry(ctx, req, first, replies); abort() })
	r := s.run(alive, first)
	if !slow.Stop() {
		select {
		case replies <- r:
			return <-result
		case r = <-result:
			return r
		}
	}
	if s.isFinal(r) {
		first.replace()
		return r
	}
	replies <- r
	return s.retry(ctx, req, first, replies)
}

// retry continues a request, whose latest attempt may be nil. An attempt that fails or is silent starts another at
// the next node. A silent one may still succeed.
func (s *requester) retry(ctx context.Context, req request, latest *attempt, replies chan reply) reply {
	var (
		c, name               = s.client, req.commands[0][0]
		count, node, silences int
		patience              time.Duration
		cause                 error // Why the next attempt is needed, or nil if no fault is known.
		warned                time.Time
		queued                chan bool
		lastErr, untrusted    = errNoReply, map[int]bool{}
		ended                 = make(chan struct{})
		slot                  = s.slotFor(req) // It is nil unless the next attempt is due.
		timer                 = time.NewTimer(time.Until(req.limit))
	)
	defer func() { latest.replace(); timer.Stop(); close(ended) }()
	retryAfter := func(delay time.Duration) { timer.Reset(min(delay, time.Until(req.limit))) }
	follow := func() {
		count, node, slot, cause = latest.reply.attempt, latest.reply.node, nil, errNoReply
		if patience = req.blocks + s.patience()<<(silences/len(c.nodes)); latest.wait > 0 {
			patience, queued = patience+s.patience()/2, make(chan bool)
			go s.probe(latest, queued)
		}
		retryAfter(patience - time.Since(latest.reply.sent))
	}
	if latest != nil {
		follow()
	}
	for {
		if err := s.stopped(ctx, req); err == ErrClosed {
			return reply{err: err}
		} else if err != nil {
			return reply{err: fmt.Errorf("%w (%s %s: %v)", err, name, s.key, lastErr)}
		}
		select {
		case <-ctx.Done():
		case <-s.open(req).Done():
		case slot <- struct{}{}:
			if count == 0 {
				node = int(c.current.Load())
			}
			latest = s.newAttempt(req, slot, count+1, node)
			follow()
			go func(a *attempt) {
				select {
				case replies <- s.run(context.Background(), a):
				case <-ended:
				}
			}(latest)
		case isQueued := <-queued:
			if silences = 0; isQueued {
				retryAfter(patience)
			} else {
				cause = nil
				retryAfter(0)
			}
		case r := <-replies:
			if r.err == redis.Nil && r.attempt < count && time.Until(req.waitUntil) > 0 {
				continue // A later attempt has taken over the queue position.
			}
			if s.isFinal(r) {
				return r
			}
			lastErr = r.err
			if !s.hasReply.Load() && matches(badCertificate, r.err) { // A holder keeps trying.
				if untrusted[r.node] = true; len(untrusted) == len(c.nodes) {
					req.limit = time.Now()
				}
			}
			if r.attempt == count && slot == nil {
				latest.replace()
				queued, cause = nil, r.err
				retryAfter(mathrand.N(time.Duration(min(20*count, 250)) * time.Millisecond))
			}
		case <-timer.C:
			if time.Until(req.limit) <= 0 {
				continue
			}
			latest.replace()
			if cause != nil {
				level := slog.LevelDebug
				if time.Since(warned) >= warningInterval {
					level, warned = slog.LevelWarn, time.Now()
				}
				// A slow log handler must not delay a renewal.
				go slog.Log(ctx, level, "paxlock: retrying", "command", name, "key", s.key,
					"node", c.nodes[node].options.Addr, "error", cause)
			}
			if cause == errNoReply {
				silences++
				// The idle connections are probably silent too. If the node is only slow, holders need one.
				c.nodes[node].clear(s.reserve(name))
			}
			if isNodeFailure(cause) {
				node = (node + 1) % len(c.nodes)
				c.current.Store(int32(node))
			}
			queued, slot = nil, s.slotFor(req)
			retryAfter(forever)
		}
	}
}

// isFinal reports whether r ends its request, and then remembers that its node works.
func (s *requester) isFinal(r reply) bool {
	if isNodeFailure(r.err) || matches(repeatable, r.err) {
		return false
	}
	s.client.current.Store(int32(r.node))
	s.hasReply.Store(true)
	return true
}

// open returns a context that Close ends, except for a release.
func (s *requester) open(req request) context.Context {
	if req.commands[0][0] == "LOCK.RELEASE" {
		return context.Background()
	}
	return s.client.open
}

// stopped returns nil while the request may continue.
func (s *requester) stopped(ctx context.Context, req request) error {
	switch {
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case s.open(req).Err() != nil:
		return ErrClosed
	case time.Until(req.limit) <= 0:
		return ErrUnavailable
	}
	return nil
}

// patience leaves a renewal time to try three nodes.
func (s *requester) patience() time.Duration { return min(silenceTime, s.ttl/5) }

func (s *requester) slotFor(req request) chan struct{} {
	switch slots := &s.client.slots; {
	case req.commands[0][0] == "LOCK.RENEW":
		return slots.renewals
	case req.commands[0][0] == "LOCK.RELEASE":
		return slots.releases
	case req.blocks > 0 || time.Until(req.waitUntil) > 0:
		return slots.blocking
	default:
		return slots.others
	}
}

// reserve returns how many idle connections a command must leave for the client's other locks.
func (s *requester) reserve(command any) int {
	others := s.client.lockCount()
	if s.id != "" {
		others--
	}
	if others <= 0 || command == "LOCK.RENEW" || command == "LOCK.RELEASE" {
		return 0
	}
	return 1
}

// numbered returns the commands of the next attempt.
func (s *requester) numbered(commands [][]any, wait time.Duration) (attempt [][]any) {
	if s.id == "" {
		return commands
	}
	id := s.id
	if len(s.client.nodes) > 1 {
		id = "failover/" + id // Redlock ports, which do not share their locks, reject IDs with this prefix.
	}
	suffix := []any{"SEQ", id, s.number.Add(1)}
	if wait > 0 {
		suffix = append(suffix, "WAIT", wait.Milliseconds()+1)
	}
	for _, command := range commands {
		attempt = append(attempt, slices.Concat(command, suffix))
	}
	return attempt
}

// probe confirms a wait until it is in doubt. A frozen node and a dropped connection cause no error.
// It reports false if the node works, but only a repeat can show whether the request is queued.
func (s *requester) probe(a *attempt, queued chan<- bool) {
	c, ctx, node, start := s.client, a.latest, s.client.nodes[a.reply.node], a.reply.sent
	for count := 1; sleep(ctx, s.patience()/2) && time.Since(start) < a.wait; count++ {
		args := []any{"LOCK.TOKEN", s.key, "OWNER", s.owner}
		if count%5 == 0 {
			args = []any{"LOCK.QUEUE", s.key, "COUNT", listed}
		}
		select {
		case c.slots.probes <- struct{}{}:
		case <-ctx.Done():
			return
		}
		running, done := context.WithCancel(ctx)
		context.AfterFunc(running, func() { <-c.slots.probes })
		values, err := c.call(running, context.Background(), node, s.reserve(args[0]), args)
		done()
		waiters, _ := element(values, 0).([]any)
		isQueued := err == redis.Nil || slices.ContainsFunc(waiters, func(w any) bool { return field(w, "owner") == s.owner })
		isUnknown := len(waiters) == listed || err != nil && !isNodeFailure(err) || matches(noRoom, err)
		if !isQueued && !isUnknown {
			return
		}
		select {
		case queued <- isQueued || time.Since(start) < time.Minute:
		case <-ctx.Done():
		}
	}
}
