package paxlock

import (
	"cmp"
	"context"
	"iter"
	"regexp"
	"strconv"
	"time"

	"github.com/redis/go-redis/v9"
)

const (
	forever = 100 * 365 * 24 * time.Hour
	round   = 4 * time.Second // Only the end of a round reveals a frozen node or a dropped connection.
)

// Candidates in every language add this suffix to their name.
var ownerSuffix = regexp.MustCompile(`:[0-9a-f]{32}$`)

// Candidate describes this process in an election.
type Candidate struct {
	Name     string        // Observers see it.
	Data     string        // More text for observers, such as an address.
	Priority int           // As in [Options].
	Wait     time.Duration // Limits the campaign. By default, it lasts until its context is done.
	TTL      time.Duration // As in [Options].
	MaxHold  time.Duration // As in [Options].
}

// Leader is the leader as observers see it.
type Leader struct {
	Candidate string
	Token     int64 // Higher than that of every earlier leader.
	Data      string
}

// Campaign waits until the candidate has won the election key. Lead until the lock's context is done, and then call
// Release to resign.
func (c *Client) Campaign(ctx context.Context, key string, candidate Candidate) (*Lock, error) {
	var args []any
	if candidate.Data != "" {
		args = []any{"DATA", candidate.Data}
	}
	options := Options{Wait: cmp.Or(candidate.Wait, forever), Priority: candidate.Priority}
	options.TTL, options.MaxHold = candidate.TTL, candidate.MaxHold
	return c.hold(ctx, []string{key}, candidate.Name+":", options, args...)
}

// Proclaim replaces the data that observers see, and keeps the token. Only [ErrLost] means that the lock is lost.
func (l *Lock) Proclaim(ctx context.Context, data string) error {
	if err := l.Err(); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(l.held, cancel)()
	err := l.renew(ctx, time.Now().Add(requestTime), "DATA", data)
	if err == redis.Nil {
		l.end(errGone)
	}
	return cmp.Or(l.Err(), err)
}

// Observe yields the current leader and then each change, or nil while there is no leader. It can skip a short term.
// After the first value, it waits out any outage. An error, such as that of ctx, is the last value.
func (c *Client) Observe(ctx context.Context, key string) iter.Seq2[*Leader, error] {
	return func(yield func(*Leader, error) bool) {
		s := requester{client: c, key: key, ttl: c.ttl}
		last, version := Leader{Token: -1}, any(nil)
		for limit := requestTime; ; limit = forever {
			req := request{commands: [][]any{{"LOCK.WATCH", key, 0}}}
			if version != nil {
				req = request{commands: [][]any{{"LOCK.WATCH", key, version, "WAIT", round.Milliseconds()}}, blocks: round}
			}
			req.limit = time.Now().Add(limit)
			r := s.send(ctx, req)
			if r.err == redis.Nil {
				version = nil // Read the state again, because a cluster that was replaced has lower versions.
				continue
			}
			if r.err != nil {
				yield(nil, r.err)
				return
			}
			version = element(r.values[0], 0)
			holder := element(field(element(r.values[0], 1), "holders"), 0)
			text := func(name string) string { value, _ := field(holder, name).(string); return value }
			token, _ := strconv.ParseInt(text("token"), 10, 64)
			leader := &Leader{ownerSuffix.ReplaceAllString(text("owner"), ""), token, text("data")}
			if *leader == last {
				continue
			}
			if last = *leader; holder == nil {
				leader = nil
			}
			if !yield(leader, nil) {
				return
			}
		}
	}
}
