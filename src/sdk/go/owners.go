package paxlock

import (
	"fmt"
	"sync"
)

// owners lets acquisitions share an owner in the cluster, but never for one key, because they would share its grant.
type owners struct {
	mutex  sync.Mutex
	byName map[string]*owner // Only while the owner holds or awaits a key.
}

type owner struct {
	suffix  string          // Distinguishes it from owners with the same name, in other processes or earlier.
	taken   map[string]bool // The keys that it holds or awaits.
	pending map[string]bool // The keys that the cluster may have under this suffix.
}

// claim is one acquisition's use of an owner. Its methods accept nil.
type claim struct {
	owners       *owners
	owner        *owner
	name, suffix string
	keys         []string
	isNested     bool // The owner had another lock.
}

func (all *owners) claim(name string, keys []string) (*claim, error) {
	all.mutex.Lock()
	defer all.mutex.Unlock()
	o := all.byName[name]
	if o == nil {
		o = &owner{randomID(), map[string]bool{}, map[string]bool{}}
		all.byName[name] = o
	}
	c := &claim{all, o, name, o.suffix, keys, len(o.taken) > 0}
	for _, key := range keys {
		if o.taken[key] {
			return nil, fmt.Errorf("%w: %s already holds or awaits %s", ErrDeadlock, name, key)
		}
		if o.pending[key] {
			c.suffix = randomID()
		}
	}
	for _, key := range keys {
		o.taken[key] = true
		if c.suffix == o.suffix {
			o.pending[key] = true
		}
	}
	return c, nil
}

// end must be called once, when the acquisition no longer holds or awaits its keys.
func (c *claim) end() {
	if c == nil {
		return
	}
	c.owners.mutex.Lock()
	defer c.owners.mutex.Unlock()
	for _, key := range c.keys {
		delete(c.owner.taken, key)
	}
	if len(c.owner.taken) == 0 {
		delete(c.owners.byName, c.name)
	}
}

// confirm records that the cluster has nothing left of the acquisition.
func (c *claim) confirm() {
	if c == nil || c.suffix != c.owner.suffix {
		return
	}
	c.owners.mutex.Lock()
	defer c.owners.mutex.Unlock()
	for _, key := range c.keys {
		delete(c.owner.pending, key)
	}
}
