package paxlock

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	mathrand "math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
)

const (
	requestTime     = 10 * time.Second // Added to the wait. Outlasts a failover or a slow name lookup.
	warningInterval = 10 * time.Second // The retries of one request in between are logged at the debug level.
	longestWait     = 24 * time.Hour   // A longer wait takes several requests.
	listed          = 10               // With many waiters, longer lists of the queue would be expensive.
)

var errNoReply = errors.New("no reply")

// requester sends the requests of one acquisition or observer. With an id, it numbers every attempt.
type requester struct {
	client         *Client
	key, owner, id string
	number         atomic.Int64
	hasReply       atomic.Bool
}

type request struct {
	commands  [][]any       // One command, or one for each key.
	waitUntil time.Time     // The command queues until then.
	blocks    time.Duration // How long another kind of command may delay its reply.
}

type reply struct {
	values        []any
	err           error
	sent          time.Time
	node, attempt int
}

// send returns the first reply to any attempt, unless ctx is done before.
// An attempt that fails or is silent starts another at the next node. A silent one may still succeed.
func (s *requester) send(ctx context.Context, req request) reply {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	c, node, id := s.client, int(s.client.current.Load()), s.id
	if len(c.nodes) > 1 {
		id = "failover/" + id // Redlock ports, which do not share their locks, reject IDs with this prefix.
	}
	replies, unanswered, untrusted, lastErr := make(chan reply), 0, map[int]bool{}, errNoReply
	var warned time.Time
	for attempt := 1; ctx.Err() == nil; attempt++ {
		latest, replace := context.WithCancel(ctx)
		var suffix []any
		if s.id != "" {
			suffix = []any{"SEQ", id, s.number.Add(1)}
		}
		patience, queued, cause := req.blocks+c.patience<<(unanswered/len(c.nodes)), make(chan bool), errNoReply
		if wait := min(time.Until(req.waitUntil), longestWait); wait > 0 {
			suffix, patience = append(suffix, "WAIT", wait.Milliseconds()+1), patience+c.patience/2
			go s.probe(latest, c.nodes[node], wait, queued)
		}
		var commands [][]any
		for _, command := range req.commands {
			commands = append(commands, slices.Concat(command, suffix))
		}
		unanswered++
		go func(r reply) {
			r.values, r.err = c.call(latest, c.nodes[r.node], commands...)
			select {
			case replies <- r:
			case <-ctx.Done():
			}
		}(reply{sent: time.Now(), node: node, attempt: attempt})

		for due := time.After(patience); due != nil && ctx.Err() == nil; {
			select {
			case <-ctx.Done():
			case <-due:
				due = nil
			case isQueued := <-queued:
				if due = time.After(patience); !isQueued {
					due, cause = nil, nil
				}
			case r := <-replies:
				unanswered--
				if r.err == redis.Nil && r.attempt < attempt && time.Until(req.waitUntil) > 0 {
					continue // A later attempt has taken over the queue position.
				}
				if !isNodeFailure(r.err) && !matches(repeatable, r.err) {
					replace()
					c.current.Store(int32(r.node))
					s.hasReply.Store(true)
					return r
				}
				lastErr = r.err
				if !s.hasReply.Load() && matches(badCertificate, r.err) { // A holder keeps trying.
					if untrusted[r.node] = true; len(untrusted) == len(c.nodes) {
						cancel(ErrUnavailable)
					}
				}
				if r.attempt == attempt {
					queued, cause = nil, r.err
					due = time.After(mathrand.N(time.Duration(min(20*attempt, 250)) * time.Millisecond))
				}
			}
		}
		replace()
		if cause == nil || ctx.Err() != nil {
			continue
		}
		level := slog.LevelDebug
		if time.Since(warned) >= warningInterval {
			level, warned = slog.LevelWarn, time.Now()
		}
		// A slow log handler must not delay a renewal.
		go slog.Log(ctx, level, "paxlock: retrying", "command", req.commands[0][0], "key", s.key,
			"node", c.nodes[node].options.Addr, "error", cause)
		if isNodeFailure(cause) {
			c.nodes[node].clear() // The idle connections to this node are probably broken too.
			node = (node + 1) % len(c.nodes)
			c.current.Store(int32(node))
		}
	}
	return reply{err: fmt.Errorf("%w (%s %s: %v)", context.Cause(ctx), req.commands[0][0], s.key, lastErr)}
}

// probe confirms a wait until it is in doubt. A frozen node and a dropped connection cause no error.
// It reports false if the node works, but only a repeat can show whether the request is queued.
func (s *requester) probe(ctx context.Context, node *pool, wait time.Duration, queued chan<- bool) {
	c, start := s.client, time.Now()
	for count := 1; sleep(ctx, c.patience/2) && time.Since(start) < wait; count++ {
		args := []any{"LOCK.TOKEN", s.key, "OWNER", s.owner}
		if count%5 == 0 {
			args = []any{"LOCK.QUEUE", s.key, "COUNT", listed}
		}
		values, err := c.call(ctx, node, args)
		var waiters []any
		if err == nil {
			waiters, _ = values[0].([]any)
		}
		isQueued := err == redis.Nil || strings.Contains(fmt.Sprint(waiters), s.id)
		isUnknown := len(waiters) == listed || err != nil && !isNodeFailure(err)
		if !isQueued && !isUnknown {
			return
		}
		select {
		case queued <- isQueued || time.Since(start) < time.Minute:
		case <-ctx.Done():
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
