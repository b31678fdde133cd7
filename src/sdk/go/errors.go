package paxlock

import (
	"errors"
	"fmt"
	"regexp"

	"github.com/redis/go-redis/v9"
)

var (
	// ErrNotAcquired means that the lock was still held when the wait ended.
	ErrNotAcquired = errors.New("paxlock: the lock did not become free in time")
	// ErrLost means that another process may hold the lock.
	ErrLost = errors.New("paxlock: the lock was lost")
	// ErrUnavailable means that no node replied, or that every certificate check failed.
	ErrUnavailable = errors.New("paxlock: no node could serve the request in time")
	// ErrDeadlock means that the request would wait for its own [Options.Owner]. Release that owner's locks, and retry.
	ErrDeadlock = errors.New("paxlock: the request would cause a deadlock")
	// ErrClosed means that [Client.Close] was called.
	ErrClosed = fmt.Errorf("paxlock: %w", redis.ErrClosed)

	errGone    = fmt.Errorf("%w: it was broken or has expired", ErrLost)
	errOverdue = fmt.Errorf("%w: the lease could not be renewed in time", ErrLost)
	errMaxHold = fmt.Errorf("%w: its maximum hold has passed", ErrLost)
	errClosing = fmt.Errorf("%w: the client was closed", ErrLost)
	errNoReply = errors.New("no reply")

	nodeFailure    = regexp.MustCompile(`^(TRYAGAIN|CLUSTERDOWN|UNKNOWN|MISCONF|LOADING|ERR max number) `)
	repeatable     = regexp.MustCompile(`^(STALE |QUOTA .* come back in \d+ ms$)`)
	deadlock       = regexp.MustCompile(`^DEADLOCK `)
	denied         = regexp.MustCompile(`^NOPERM `)
	noRoom         = regexp.MustCompile(`ERR max number |too many open files`)
	badCertificate = regexp.MustCompile(`x509: |tls: .*certificate`)
)

func isNodeFailure(err error) bool {
	if fromServer, ok := errors.AsType[redis.Error](err); ok {
		return matches(nodeFailure, fromServer)
	}
	return err != nil
}

func matches(pattern *regexp.Regexp, err error) bool {
	return err != nil && pattern.MatchString(err.Error())
}
