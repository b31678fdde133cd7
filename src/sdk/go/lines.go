package paxlock

import (
	"container/list"
	"sync"
	"time"
)

// lines limits the connections of waiters. Any waiter may use half of the limit, and the first of a line the rest.
// The others wait here in arrival order, and a free connection goes to the line that has the fewest.
type lines struct {
	mutex           sync.Mutex
	limit, admitted int
	byName          map[lineName]*line
	blocked         list.List // The lines with waiters that are not admitted. The one served last is at the back.
}

type lineName struct {
	keys, owner string
	priority    int
}

type line struct {
	name     lineName
	admitted int
	waiters  list.List
	entry    *list.Element // In lines.blocked.
}

type waiter struct {
	line  *line
	entry *list.Element // In line.waiters, or nil once admitted.
	wake  chan struct{} // Signals that the result of lines.turn may have changed.
}

// join returns a new waiter, which must leave.
func (ls *lines) join(name lineName) *waiter {
	ls.mutex.Lock()
	defer ls.mutex.Unlock()
	l := ls.byName[name]
	if l == nil {
		l = &line{name: name}
		ls.byName[name] = l
	}
	w := &waiter{line: l, wake: make(chan struct{}, 1)}
	if w.entry = l.waiters.PushBack(w); l.entry == nil {
		l.entry = ls.blocked.PushBack(l)
	}
	ls.admit()
	return w
}

func (ls *lines) leave(w *waiter) {
	ls.mutex.Lock()
	defer ls.mutex.Unlock()
	if w.entry != nil {
		w.line.waiters.Remove(w.entry)
	} else {
		w.line.admitted--
		ls.admitted--
	}
	ls.update(w.line)
	ls.admit()
}

// turn reports whether w may wait in the cluster. If not, it must try without a wait at the interval. That is forever,
// unless w leads a line that has no connection.
func (ls *lines) turn(w *waiter) (isAdmitted bool, interval time.Duration) {
	ls.mutex.Lock()
	defer ls.mutex.Unlock()
	if w.line.admitted == 0 && w.line.waiters.Front() == w.entry {
		return false, time.Duration(max(100, 2*ls.blocked.Len())) * time.Millisecond
	}
	return w.entry == nil, forever
}

func (ls *lines) admit() {
	for ls.admitted < ls.limit && ls.blocked.Len() > 0 {
		next := ls.blocked.Front().Value.(*line)
		for entry := next.entry; entry != nil && next.admitted > 0; entry = entry.Next() {
			if l := entry.Value.(*line); l.admitted < next.admitted {
				next = l
			}
		}
		if next.admitted > 0 && ls.admitted >= ls.limit/2 {
			return
		}
		w := next.waiters.Remove(next.waiters.Front()).(*waiter)
		w.entry = nil
		next.admitted++
		ls.admitted++
		ls.blocked.MoveToBack(next.entry)
		ls.update(next)
		signal(w.wake)
	}
}

// update must follow each change that makes a line shorter.
func (ls *lines) update(l *line) {
	first := l.waiters.Front()
	if first == nil && l.entry != nil {
		ls.blocked.Remove(l.entry)
		l.entry = nil
	}
	if l.admitted == 0 && first == nil {
		delete(ls.byName, l.name)
	} else if l.admitted == 0 {
		signal(first.Value.(*waiter).wake)
	}
}

func signal(wake chan<- struct{}) {
	select {
	case wake <- struct{}{}:
	default:
	}
}
