// The load generator of the deployments benchmark. Its arguments are flags and the servers' addresses.
// It prints the line "ready" once it is connected, and waits for a line of input. It then prints the line "mark" at
// both ends of the measured window, and its result as JSON.
package main

import (
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"log"
	"math/rand"
	"os"
	"runtime/debug"
	"strconv"
	"sync"
	"syscall"
	"time"
)

const (
	leadIn     = 500 * time.Millisecond
	drainLimit = 5 * time.Second
)

// Keys differ between runs, because an overloaded run leaves locks behind.
var keyPrefix = fmt.Sprintf("lock:%08x:", rand.Uint32())

func keyOf(index int) string { return keyPrefix + strconv.Itoa(index) }

// result is documented as Output in ../load.ts.
type result struct {
	Arrived   int       `json:"arrived"`
	Completed int       `json:"completed"`
	AcquireMs []float64 `json:"acquireMs"`
	Error     string    `json:"error"`
}

type run struct {
	lockers    []locker
	start, end time.Time
	running    sync.WaitGroup
	mutex      sync.Mutex // Guards result.
	result     result
}

func (r *run) isMeasured(at time.Time) bool { return !at.Before(r.start) && at.Before(r.end) }

func (r *run) lockAndUnlock(index int) (granted time.Time, err error) {
	unlock, err := r.lockers[index%len(r.lockers)](keyOf(index))
	if err != nil {
		return granted, err
	}
	granted = time.Now()
	return granted, unlock()
}

func (r *run) measurePair(index int, arrival time.Time) {
	if r.isMeasured(arrival) {
		r.mutex.Lock()
		r.result.Arrived++
		r.mutex.Unlock()
	}
	granted, err := r.lockAndUnlock(index)
	r.mutex.Lock()
	defer r.mutex.Unlock()
	if err != nil {
		r.result.Error = err.Error()
		return
	}
	if r.isMeasured(time.Now()) {
		r.result.Completed++
	}
	if r.isMeasured(arrival) {
		r.result.AcquireMs = append(r.result.AcquireMs, float64(granted.Sub(arrival).Microseconds())/1000)
	}
}

// prepare uses each key once, which opens the sessions, loads the script and creates the parent znodes.
func (r *run) prepare(keys int) {
	for index := range keys {
		r.running.Go(func() {
			_, err := r.lockAndUnlock(index)
			check(err)
		})
	}
	r.running.Wait()
}

func (r *run) closedLoop(worker int) {
	for now := time.Now(); now.Before(r.end); now = time.Now() {
		r.measurePair(worker, now)
	}
}

func (r *run) openLoop(rate float64, seed int64) {
	random := rand.New(rand.NewSource(seed))
	next := r.start.Add(-leadIn)
	for index := 0; next.Before(r.end); index++ {
		arrival := next
		// time.Sleep can be a millisecond late, which would count as latency.
		for wait := time.Until(arrival); wait > 0; wait = time.Until(arrival) {
			interval := syscall.NsecToTimespec(wait.Nanoseconds())
			_ = syscall.Nanosleep(&interval, nil) // The loop resumes an interrupted sleep.
		}
		r.running.Go(func() { r.measurePair(index, arrival) })
		next = next.Add(time.Duration(random.ExpFloat64() / rate * float64(time.Second)))
	}
}

func (r *run) drain() {
	done := make(chan struct{})
	go func() {
		r.running.Wait()
		close(done)
	}()
	select {
	case <-done:
	case <-time.After(drainLimit):
	}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func main() {
	system := flag.String("system", "", "paxlock, etcd or zookeeper")
	queued := flag.Bool("queued", false, "use the system's queued lock")
	reads := flag.Bool("reads", false, "read a key instead of locking it")
	workers := flag.Int("workers", 0, "workers of the closed loop")
	rate := flag.Float64("rate", 0, "pairs per second of the open loop")
	seed := flag.Int64("seed", 0, "selects the schedule of the open loop")
	window := flag.Duration("window", time.Second, "length of the measurement")
	flag.Parse()
	if flag.NArg() == 0 {
		log.Fatal("no server address")
	}
	// Some clients wait forever for a server that has gone.
	time.AfterFunc(*window+30*time.Second, func() { log.Fatal("the servers do not reply") })
	// The heap is small, so the default would spend the servers' CPU time on frequent collections.
	debug.SetGCPercent(800)

	kind := simpleLock
	if *reads {
		kind = read
	} else if *queued {
		kind = queuedLock
	}
	r := run{result: result{AcquireMs: []float64{}}}
	connections := flag.NArg()
	if *ownConnections {
		connections = max(connections, *workers)
	}
	for index := range connections {
		connection, err := connect(*system, flag.Arg(index%flag.NArg()), kind)
		check(err)
		r.lockers = append(r.lockers, connection)
	}
	r.prepare(max(*workers, len(r.lockers)))
	fmt.Println("ready")
	_, err := os.Stdin.Read(make([]byte, 1))
	check(err)
	r.start = time.Now().Add(leadIn)
	r.end = r.start.Add(*window)
	for worker := range *workers {
		r.running.Go(func() { r.closedLoop(worker) })
	}
	if *rate > 0 {
		r.running.Go(func() { r.openLoop(*rate, *seed) })
	}
	for _, mark := range []time.Time{r.start, r.end} {
		time.Sleep(time.Until(mark))
		fmt.Println("mark")
	}
	r.drain()
	r.mutex.Lock()
	check(json.NewEncoder(os.Stdout).Encode(r.result))
	// Stay until standard input closes, so that the parent can read the CPU time of this process.
	_, _ = io.Copy(io.Discard, os.Stdin)
}
