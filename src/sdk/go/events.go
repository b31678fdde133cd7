package paxlock

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"
)

const (
	listenDelay = 50 * time.Millisecond // Most locks are released sooner, and need no subscription.
	listenIdle  = 10 * time.Second      // How long a connection without subscriptions is kept for the next lock.
)

// listener subscribes to the events of all held locks, on one connection. Renewals detect any loss that it misses.
type listener struct {
	client    *Client
	wake      chan struct{}
	mutex     sync.Mutex
	channels  map[string]map[*Lock]bool // By key. A lock is true until its inspection has been arranged.
	changed   map[string]bool           // The keys to subscribe or unsubscribe.
	lastUsed  time.Time
	isRunning bool
}

// add subscribes, and then inspects the lock for earlier events.
func (e *listener) add(l *Lock) {
	e.mutex.Lock()
	defer e.mutex.Unlock()
	if !e.isRunning {
		e.isRunning, e.changed = true, map[string]bool{}
		go e.run()
	}
	for _, key := range l.keys {
		if e.channels[key] == nil {
			e.channels[key] = map[*Lock]bool{}
		}
		e.channels[key][l], e.changed[key] = true, true
	}
	signal(e.wake)
}

func (e *listener) remove(l *Lock) {
	e.mutex.Lock()
	defer e.mutex.Unlock()
	for _, key := range l.keys {
		if delete(e.channels[key], l); len(e.channels[key]) == 0 {
			delete(e.channels, key)
			e.changed[key] = true
		}
	}
	e.lastUsed = time.Now()
}

func (e *listener) run() {
	for failures := 0; e.restart(); failures++ {
		if e.listen(failures) {
			failures = -1
		}
		sleep(e.client.open, listenDelay<<min(failures+1, 5))
	}
}

// restart prepares a new connection, or returns false if none is needed.
func (e *listener) restart() bool {
	e.mutex.Lock()
	defer e.mutex.Unlock()
	clear(e.changed)
	for key, locks := range e.channels {
		for l := range locks {
			locks[l], e.changed[key] = true, true
		}
	}
	e.isRunning = len(e.channels) > 0 && e.client.open.Err() == nil
	return e.isRunning
}

// listen uses one connection until it fails or is idle, or the client changes nodes. It reports whether it has worked.
func (e *listener) listen(failures int) (hasWorked bool) {
	c, timeout := e.client, silenceTime<<min(failures, 3)
	current := c.current.Load()
	options := *c.nodes[(int(current)+failures)%len(c.nodes)].options
	options.ReadTimeout, options.WriteTimeout = timeout, timeout
	ctx, cancel := context.WithCancel(c.open)
	defer cancel()
	connection := redis.NewClient(&options)
	defer connection.Close()
	events, pongs := connection.Subscribe(ctx), make(chan struct{}, 1)
	defer events.Close()
	connecting, stop := context.WithTimeout(ctx, timeout)
	defer stop()
	if events.Ping(connecting) != nil {
		return false
	}
	prefix := fmt.Sprint("__lock@", options.DB, "__:")
	go func() { e.receive(ctx, events, prefix, pongs); cancel() }()
	// A reply to PING shows that the earlier subscriptions are in effect.
	isAnswered := func() bool {
		select {
		case <-pongs:
			return true
		case <-ctx.Done():
		case <-time.After(timeout):
		}
		return false
	}
	for isAlive := isAnswered(); isAlive && c.current.Load() == current; hasWorked = true {
		changes, isIdle := e.takeChanges()
		for key, locks := range changes {
			change := events.Subscribe
			if locks == nil {
				change = events.Unsubscribe
			}
			isAlive = isAlive && ctx.Err() == nil && change(ctx, prefix+key) == nil
		}
		if isIdle || !isAlive || events.Ping(ctx) != nil || !isAnswered() {
			break
		}
		for key, locks := range changes {
			for _, l := range locks {
				go l.inspect(key)
			}
		}
		select {
		case <-ctx.Done():
		case <-e.wake:
		case <-time.After(time.Second):
		}
	}
	return hasWorked
}

// takeChanges returns the locks to inspect for each key to subscribe, and nil for each key to unsubscribe.
func (e *listener) takeChanges() (changes map[string][]*Lock, isIdle bool) {
	e.mutex.Lock()
	defer e.mutex.Unlock()
	changes = map[string][]*Lock{}
	for key := range e.changed {
		for l, isNew := range e.channels[key] {
			if e.channels[key][l] = false; isNew {
				changes[key] = append(changes[key], l)
			}
		}
		if e.channels[key] == nil {
			changes[key] = nil
		}
	}
	clear(e.changed)
	return changes, len(e.channels) == 0 && time.Since(e.lastUsed) > listenIdle
}

func (e *listener) receive(ctx context.Context, events *redis.PubSub, prefix string, pongs chan<- struct{}) {
	for {
		message, err := events.Receive(ctx)
		if err != nil && !matches(denied, err) {
			return
		}
		switch message := message.(type) {
		case *redis.Pong:
			signal(pongs)
		case *redis.Message:
			e.dispatch(strings.TrimPrefix(message.Channel, prefix), message.Payload)
		}
	}
}

func (e *listener) dispatch(key, payload string) {
	var message struct{ Event, Token string }
	json.Unmarshal([]byte(payload), &message)
	isLoss := slices.Contains([]string{"broken", "expired", "lost", "released"}, message.Event)
	if !isLoss && message.Event != "revoked" {
		return
	}
	e.mutex.Lock()
	locks := slices.Collect(maps.Keys(e.channels[key]))
	e.mutex.Unlock()
	token, _ := strconv.ParseInt(message.Token, 10, 64)
	for _, l := range locks {
		if l.tokenOf(key) == token && isLoss {
			l.end(errGone)
		} else if l.tokenOf(key) == token {
			l.setRevoked()
		}
	}
}

// inspect reads what happened to a key before the subscription. After an error, only renewals detect that.
func (l *Lock) inspect(key string) {
	c, token := l.requester.client, strconv.FormatInt(l.tokenOf(key), 10)
	if l.isShared && !l.wantsRevocation.Load() { // LOCK.INFO could list thousands of holders.
		if r := c.ask(l.held, key, []any{"LOCK.CHECK", key, token}); r.err == nil && r.values[0] == int64(0) {
			l.end(errGone)
		}
		return
	}
	r := c.ask(l.held, key, []any{"LOCK.INFO", key})
	if r.err != nil && r.err != redis.Nil {
		return
	}
	holders, _ := field(r.values[0], "holders").([]any)
	index := slices.IndexFunc(holders, func(holder any) bool { return field(holder, "token") == token })
	if index < 0 {
		l.end(errGone)
		return
	}
	since, _ := field(holders[index], "since-ms").(int64)
	notice := field(r.values[0], "revoke")
	if tokens, ok := field(notice, "tokens").([]any); ok && !slices.Contains(tokens, any(token)) {
		return
	}
	if ago, ok := field(notice, "ago-ms").(int64); ok && ago <= since {
		l.setRevoked()
	}
}

func (l *Lock) tokenOf(key string) int64 { return l.tokens[slices.Index(l.keys, key)] }

func (l *Lock) setRevoked() { l.revoke.Do(func() { close(l.revoked) }) }
