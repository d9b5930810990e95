// Moves real clusters of etcd to Etched and back, under load. See the script `run`.
package main

import (
	"encoding/json"
	"flag"
	"fmt"
	"math/rand"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

var (
	etched    = flag.String("etched", "", "the binary of Etched")
	folders   = flag.String("etcd", "", "folders with etcd and etcdutl")
	sizes     = flag.String("members", "3,5", "sizes of clusters")
	kills     = flag.Int("kills", 50, "rounds with kill -9, after one without for each release and size")
	megabytes = flag.Int("megabytes", 0, "data before the takeover")
	seed      = flag.Int64("seed", 0, "of the first round with kill -9; it chooses the steps, not their timing")
)

// The imported values are then read from the disk.
const smallCache = "--value-cache-bytes=1000000"

func require(holds bool, format string, arguments ...any) {
	if !holds {
		panic(fmt.Sprintf(format, arguments...))
	}
}

func await(what string, holds func() bool) {
	for end := time.Now().Add(time.Duration(45+*megabytes/5) * time.Second); !holds(); time.Sleep(20 * time.Millisecond) {
		require(time.Now().Before(end), "not in time: %s", what)
	}
}

func run(binary string, arguments ...string) string {
	output, err := exec.Command(binary, arguments...).CombinedOutput()
	require(err == nil, "%s %v: %v\n%s", binary, arguments, err, output)
	return string(output)
}

// A round takes one cluster over. Without `random` nothing is killed.
type round struct {
	*cluster
	etcd, etcdutl string
	random        *rand.Rand
	killed        int
}

func (r *round) chance(percent int) bool { return r.random != nil && r.random.Intn(100) < percent }

func (r *round) stop(m *member) {
	if r.chance(60) {
		r.killed++
		m.stop(syscall.SIGKILL)
	}
	m.stop(syscall.SIGTERM)
}

func (r *round) startEtched(m *member) {
	if len(r.members) == 1 {
		r.start(m, *etched, smallCache)
	} else {
		r.start(m, *etched, smallCache, "--take-over-etcd")
	}
}

// compact removes a part of a transaction, which makes an import number its other records anew.
func (r *round) compact(revision int64, members []*member) {
	root := r.connect("root", members...)
	defer root.Close()
	must(root.Compact(background, revision, clientv3.WithCompactPhysical()))
}

// takeOver is a rolling update that waits for each member to be ready. It calls `afterFirst` once one is replaced.
func (r *round) takeOver(afterFirst func()) {
	for i, m := range r.members {
		isLast := i+1 == len(r.members)
		r.stop(m)
		if !isLast && r.chance(30) {
			r.startEtched(m)
			m.awaitReadiness()
			killed := r.killed
			r.stop(m)
			_, err := os.Stat(filepath.Join(m.dir, "member", "staged"))
			require(os.IsNotExist(err) == (r.killed == killed), "%s: only kill -9 leaves the tables of a rehearsal", m.name)
			r.start(m, r.etcd)
			m.awaitHealth()
			r.stop(m)
		}
		r.startEtched(m)
		if isLast && r.random != nil {
			await("the switch begins", func() bool { return m.stage() != "hosting" && m.stage() != "" || m.hasSwitched() })
		}
		// The switch takes some hundred milliseconds.
		for r.chance(map[bool]int{true: 85, false: 40}[isLast]) {
			time.Sleep(time.Duration(r.random.Intn(250)) * time.Millisecond)
			victim := r.members[r.random.Intn(i+1)]
			require(!victim.hasExited(), "%s has exited", victim.name)
			victim.stop(syscall.SIGKILL)
			r.killed++
			r.startEtched(victim)
		}
		for _, replaced := range r.members[:i+1] {
			if isLast {
				await(replaced.name+" has switched", replaced.hasSwitched)
			}
			replaced.awaitReadiness()
			require(isLast || replaced.stage() == "hosting", "%s is in stage %q", replaced.name, replaced.stage())
		}
		if i == 0 {
			afterFirst()
		}
		if !isLast && r.chance(50) {
			r.survive(r.members[len(r.members)-1])
		}
	}
}

// survive shows that the cluster tolerates the failure of a member that has not been replaced.
func (r *round) survive(victim *member) {
	victim.stop(syscall.SIGTERM)
	root := r.connect("root", r.members[0])
	defer root.Close()
	before := revisionOf(root)
	await("writes go on without "+victim.name, func() bool { return revisionOf(root) > before+10 })
	r.start(victim, r.etcd)
	victim.awaitHealth()
}

// oracle starts etcd on the files that the member with the chosen log has kept.
func (r *round) oracle(first int64) (int64, []string) {
	for _, m := range r.members {
		var record struct {
			MemberID uint64 `json:"member_id"`
			Stage    struct{ Done struct{ Proposer uint64 } }
		}
		check(json.Unmarshal(must(os.ReadFile(filepath.Join(m.dir, "member", "takeover"))), &record))
		if record.MemberID != record.Stage.Done.Proposer {
			continue
		}
		kept := *r.newMember(m.name)
		kept.dir, kept.peer = filepath.Join(m.dir, "member", "etcd"), m.peer
		r.start(&kept, r.etcd, "--force-new-cluster", "--listen-peer-urls=https://"+freeAddress())
		defer kept.stop(syscall.SIGKILL)
		kept.awaitHealth()
		root := r.connect("root", &kept)
		defer root.Close()
		for _, lease := range must(root.Leases(background)).Leases {
			must(root.KeepAlive(background, lease.ID))
		}
		last := revisionOf(root)
		return last, state(root, first, last)
	}
	panic("no member has the chosen log")
}

// goBack follows the documented way back to etcd.
func (r *round) goBack() {
	export := []string{"util", "export", "--output=" + r.path("export.db")}
	for _, m := range r.members {
		m.Signal(syscall.SIGTERM)
	}
	for _, m := range r.members {
		r.stop(m)
		export = append(export, m.dir)
	}
	run(*etched, export...)
	for _, m := range r.members {
		check(os.Rename(m.dir, m.dir+".etched"))
		run(r.etcdutl, append([]string{"snapshot", "restore", r.path("export.db")}, r.identity(m)...)...)
	}
	r.startEtcd()
}

func (r *round) startEtcd() {
	for _, m := range r.members {
		r.start(m, r.etcd)
	}
	for _, m := range r.members {
		m.awaitHealth()
	}
}

func (r *round) rehearse() string {
	r.startEtcd()
	root := r.connect("root", r.members...)
	first, before := prepare(root, *megabytes), ids(root, r.cluster)
	root.Close()
	// After a late compaction, the tables of the first member's rehearsal differ from the chosen data.
	afterFirst := func() {}
	if len(r.members) > 1 && r.chance(40) {
		afterFirst = func() { r.compact(first-1, r.members) }
	} else {
		r.compact(first-1, r.members)
	}
	w := startWorkload(r.cluster, first)
	report := run(*etched, append([]string{"util", "preflight"}, r.flags(r.members[0])...)...)
	require(strings.Count(report, "and is healthy") == len(r.members), "%s", report)
	require(strings.Contains(report, "matches etcd's HashKV"), "%s", report)
	time.Sleep(time.Second)
	r.takeOver(afterFirst)
	root = r.connect("root", r.members...)
	defer root.Close()
	requireEqual("the ids", before, ids(root, r.cluster))
	await("the pinned client writes again", func() bool {
		w.Lock()
		defer w.Unlock()
		return time.Since(w.pinnedPause.last) < 100*time.Millisecond
	})
	w.Lock()
	pauses := fmt.Sprintf("pause %.1f s, pinned %.1f s", w.pause.longest.Seconds(), w.pinnedPause.longest.Seconds())
	w.Unlock()
	switched, expected := r.oracle(first)
	requireEqual("the state at the switch", expected, state(root, first, switched))
	if _, err := os.Stat(r.etcdutl); err == nil {
		last := revisionOf(root)
		expected = state(root, first, last)
		r.goBack()
		// After a long restore, gRPC's pause between two attempts to connect exceeds the TTL of the leases.
		for _, client := range append(w.clients, root) {
			client.ActiveConnection().ResetConnectBackoff()
		}
		requireEqual("the state after the way back", expected, state(root, first, last))
		await("etcd takes writes", func() bool { return revisionOf(root) > last+100 })
	}
	w.stop()
	w.running.Wait()
	for _, lease := range w.leases {
		require(must(root.KeepAliveOnce(background, lease)).TTL == leaseSeconds, "lease %x has a shorter TTL", lease)
	}
	w.judge(history(root, first, revisionOf(root)))
	for _, client := range w.clients {
		client.Close()
	}
	return fmt.Sprintf("%d writes, %d kills, %s", len(w.acknowledged), r.killed, pauses)
}

func play(title, folder, size string, random *rand.Rand) {
	// Etched runs this etcd until the switch.
	check(os.Setenv("PATH", must(filepath.Abs(folder))))
	r := &round{cluster: newCluster(must(strconv.Atoi(size))), random: random,
		etcd: filepath.Join(folder, "etcd"), etcdutl: filepath.Join(folder, "etcdutl")}
	version, _, _ := strings.Cut(run(r.etcd, "--version"), "\n")
	fmt.Printf("%s: %s, %s members: ", title, strings.Replace(version, " Version:", "", 1), size)
	isDone := false
	defer func() {
		for _, m := range r.members {
			m.stop(syscall.SIGKILL)
		}
		if isDone {
			check(os.RemoveAll(r.folder))
		} else {
			fmt.Println("failed; the logs are in", r.folder)
		}
	}()
	fmt.Println(r.rehearse())
	isDone = true
}

func main() {
	flag.Parse()
	var setups [][2]string
	for _, folder := range strings.Split(*folders, ",") {
		for _, size := range strings.Split(*sizes, ",") {
			setups = append(setups, [2]string{folder, size})
		}
	}
	for _, setup := range setups {
		if *seed == 0 {
			play("calm", setup[0], setup[1], nil)
		}
	}
	for number := *seed; number < *seed+int64(*kills); number++ {
		setup := setups[number%int64(len(setups))]
		play(fmt.Sprint("seed ", number), setup[0], setup[1], rand.New(rand.NewSource(number)))
	}
}
