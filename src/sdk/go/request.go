package paxlock

import (
	"context"
	"errors"
	"fmt"
	mathrand "math/rand/v2"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
)

const (
	longestWait = 24 * time.Hour // A longer wait takes several requests.
	listed      = 10             // With many waiters, longer lists of the queue would be expensive.
)

type reply struct {
	value         any
	err           error
	sent          time.Time
	node, attempt int
}

// send returns the first reply to any attempt, unless ctx is done before.
// An attempt that fails or is silent starts another at the next node. A silent one may still succeed.
func (l *Lock) send(ctx context.Context, waitUntil time.Time, command string, rest ...any) reply {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	c, node, id := l.client, int(l.client.current.Load()), l.owner
	if len(c.nodes) > 1 {
		id = "failover/" + id // Redlock ports, which do not share their locks, reject IDs with this prefix.
	}
	replies, unanswered, untrusted, lastErr := make(chan reply), 0, map[int]bool{}, errors.New("no reply")
	for attempt := 1; ctx.Err() == nil; attempt++ {
		latest, replace := context.WithCancel(ctx)
		args := append(append([]any{command, l.key, l.owner}, rest...), "SEQ", id, l.number.Add(1))
		patience, queued, leaveNode := c.patience<<(unanswered/len(c.nodes)), make(chan bool), true
		if wait := min(time.Until(waitUntil), longestWait); wait > 0 {
			args, patience = append(args, "WAIT", wait.Milliseconds()+1), patience+c.patience/2
			go l.probe(latest, c.nodes[node], wait, queued)
		}
		unanswered++
		go func(r reply) {
			r.value, r.err = c.call(latest, c.nodes[r.node], args...).Result()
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
					due, leaveNode = nil, false
				}
			case r := <-replies:
				unanswered--
				if r.err == redis.Nil && r.attempt < attempt && time.Until(waitUntil) > 0 {
					continue // A later attempt has taken over the queue position.
				}
				if !isNodeFailure(r.err) && !matches(repeatable, r.err) {
					replace()
					c.current.Store(int32(r.node))
					return r
				}
				lastErr = r.err
				if l.Token == 0 && matches(badCertificate, r.err) { // A holder keeps trying.
					if untrusted[r.node] = true; len(untrusted) == len(c.nodes) {
						cancel(ErrUnavailable)
					}
				}
				if r.attempt == attempt {
					queued, leaveNode = nil, isNodeFailure(r.err)
					due = time.After(mathrand.N(time.Duration(min(20*attempt, 250)) * time.Millisecond))
				}
			}
		}
		replace()
		if leaveNode && ctx.Err() == nil {
			c.nodes[node].clear() // The idle connections to this node are probably broken too.
			node = (node + 1) % len(c.nodes)
			c.current.Store(int32(node))
		}
	}
	return reply{err: fmt.Errorf("%w (%s %s: %v)", context.Cause(ctx), command, l.key, lastErr)}
}

// probe confirms a wait until it is in doubt. A frozen node and a dropped connection cause no error.
// It reports false if the node works, but only a repeat can show whether the request is queued.
func (l *Lock) probe(ctx context.Context, node *pool, wait time.Duration, queued chan<- bool) {
	c, start := l.client, time.Now()
	for count := 1; sleep(ctx, c.patience/2) && time.Since(start) < wait; count++ {
		args := []any{"LOCK.TOKEN", l.key, "OWNER", l.owner}
		if count%5 == 0 {
			args = []any{"LOCK.QUEUE", l.key, "COUNT", listed}
		}
		value, err := c.call(ctx, node, args...).Result()
		waiters, _ := value.([]any)
		isQueued := err == redis.Nil || strings.Contains(fmt.Sprint(waiters), l.owner)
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
