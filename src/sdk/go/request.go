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
	requestTime     = 10 * time.Second // Added to the wait. Outlasts a failover or a slow name lookup.
	silenceTime     = 2 * time.Second  // A node that does not reply for this long counts as failed.
	warningInterval = 10 * time.Second // The retries of one request in between are logged at the debug level.
	longestWait     = 24 * time.Hour   // A longer wait takes several requests.
	listed          = 10               // With many waiters, longer lists of the queue would be expensive.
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

// send returns the first reply to any attempt, unless ctx is done or the limit passes before. Only a release outlasts
// Close. An attempt that fails or is silent starts another at the next node. A silent one may still succeed.
func (s *requester) send(ctx context.Context, req request) reply {
	c, name := s.client, req.commands[0][0]
	open := c.open
	if name == "LOCK.RELEASE" {
		open = context.Background()
	}
	var (
		attempt, node, silences int
		patience                time.Duration
		cause                   error // Why the next attempt is needed, or nil if no fault is known.
		warned                  time.Time
		queued                  chan bool
		lastErr, untrusted      = errNoReply, map[int]bool{}
		replies, ended          = make(chan reply), make(chan struct{})
		slot, replace           = s.slotFor(req), func() {} // slot is nil unless the next attempt is due.
		timer                   = time.NewTimer(time.Until(req.limit))
	)
	defer func() { replace(); timer.Stop(); close(ended) }()
	retryAfter := func(delay time.Duration) { timer.Reset(min(delay, time.Until(req.limit))) }
	for ctx.Err() == nil && open.Err() == nil && time.Until(req.limit) > 0 {
		select {
		case <-ctx.Done():
		case <-open.Done():
		case slot <- struct{}{}:
			if attempt++; attempt == 1 {
				node = int(c.current.Load())
			}
			wait := min(time.Until(req.waitUntil), longestWait)
			patience, cause = req.blocks+s.patience()<<(silences/len(c.nodes)), errNoReply
			latest, cancel := context.WithCancel(context.Background())
			taken, stopProbe := slot, func() bool { return false }
			if wait > 0 {
				patience, queued = patience+s.patience()/2, make(chan bool)
				at, reports := c.nodes[node], queued
				stopProbe = time.AfterFunc(s.patience()/2, func() { s.probe(latest, at, wait, reports) }).Stop
			}
			slot, replace = nil, func() { cancel(); stopProbe(); <-taken; queued, replace = nil, func() {} }
			retryAfter(patience)
			go func(r reply, commands [][]any) {
				r.values, r.err = c.call(latest, c.nodes[r.node], s.reserve(name), commands...)
				select {
				case replies <- r:
				case <-ended:
				}
			}(reply{sent: time.Now(), node: node, attempt: attempt}, s.numbered(req.commands, wait))
		case isQueued := <-queued:
			if silences = 0; isQueued {
				retryAfter(patience)
			} else {
				cause = nil
				retryAfter(0)
			}
		case r := <-replies:
			if r.err == redis.Nil && r.attempt < attempt && time.Until(req.waitUntil) > 0 {
				continue // A later attempt has taken over the queue position.
			}
			if !isNodeFailure(r.err) && !matches(repeatable, r.err) {
				c.current.Store(int32(r.node))
				s.hasReply.Store(true)
				return r
			}
			lastErr = r.err
			if !s.hasReply.Load() && matches(badCertificate, r.err) { // A holder keeps trying.
				if untrusted[r.node] = true; len(untrusted) == len(c.nodes) {
					req.limit = time.Now()
				}
			}
			if r.attempt == attempt && slot == nil {
				replace()
				cause = r.err
				retryAfter(mathrand.N(time.Duration(min(20*attempt, 250)) * time.Millisecond))
			}
		case <-timer.C:
			if time.Until(req.limit) <= 0 {
				continue
			}
			replace()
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
				c.nodes[node].clear() // The idle connections to this node are probably silent too.
			}
			if isNodeFailure(cause) {
				node = (node + 1) % len(c.nodes)
				c.current.Store(int32(node))
			}
			slot = s.slotFor(req)
			retryAfter(forever)
		}
	}
	err := ErrUnavailable
	if ctx.Err() != nil {
		err = context.Cause(ctx)
	} else if open.Err() != nil {
		return reply{err: ErrClosed}
	}
	return reply{err: fmt.Errorf("%w (%s %s: %v)", err, name, s.key, lastErr)}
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
func (s *requester) probe(ctx context.Context, node *pool, wait time.Duration, queued chan<- bool) {
	c, start := s.client, time.Now().Add(-s.patience()/2)
	for count := 1; time.Since(start) < wait; count++ {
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
		values, err := c.call(running, node, s.reserve(args[0]), args)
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
		if !sleep(ctx, s.patience()/2) {
			return
		}
	}
}

// sleep returns false as soon as ctx is done.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
	return ctx.Err() == nil
}
