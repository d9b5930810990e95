package main

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"time"
)

const requestsPerSequence = 400

// An exchange is a request with the responses of both servers.
type exchange struct {
	request
	responses pair[[]object]
}

func (e *exchange) differs() bool { return text(e.responses[0]) != text(e.responses[1]) }

func (e *exchange) String() string {
	short := func(text string) string { return text[:min(len(text), 900)] }
	return fmt.Sprintf("%s\n  etcd:   %s\n  Etched: %s", short(e.request.String()), short(text(e.responses[0])), short(text(e.responses[1])))
}

// send calls both servers, and takes the known differences out of their responses.
func send(servers pair[*server], r request, tokens pair[string], silence time.Duration) (e *exchange, newTokens pair[string]) {
	e = &exchange{request: r}
	var calls sync.WaitGroup
	for i, s := range servers {
		calls.Go(func() { e.responses[i] = s.call(r, tokens[i], silence) })
	}
	calls.Wait()
	for i, responses := range e.responses {
		if len(responses) == 1 {
			newTokens[i], _ = responses[0]["token"].(string)
		}
	}
	normalize(e)
	return e, newTokens
}

// compareSequence returns the number of requests up to the first difference, and that difference.
func compareSequence(binaries pair[string], seed uint64) (int, string) {
	var servers pair[*server]
	// Etched saves often, so that large values come from its cache, or in every other sequence from its disk.
	own := pair[[]setting]{nil, {{"snapshot-count", "3"}, {"value-cache-bytes", fmt.Sprint(seed % 2 * 1000000)}}}
	for i, binary := range binaries {
		servers[i] = start(binary, append(withThreads(i, own[i]), setting{"bcrypt-cost", "4"}, setting{"max-txn-ops", "8"}, setting{"max-learners", "2"}), asFlags)
		defer servers[i].stop()
	}
	for _, s := range servers {
		if !s.serves() {
			return 0, "no start: " + s.lastWords()
		}
	}
	g := &generator{Rand: rand.New(rand.NewPCG(seed, 0)), revision: 1}
	logins := []pair[string]{{}}
	for sent := range requestsPerSequence {
		r := g.request()
		tokens := pick(g.Rand, logins[len(logins)-1], logins[len(logins)-1], pick(g.Rand, logins...))
		e, newTokens := send(servers, r, tokens, 250*time.Millisecond)
		if e.differs() && r.path == "watch" {
			// A busy machine may not have sent all events yet.
			e, _ = send(servers, r, tokens, 2*time.Second)
		}
		if e.differs() {
			if endsSequence(e) {
				return sent + 1, ""
			}
			return sent + 1, fmt.Sprintf("request %d: %s", sent, e)
		}
		if newTokens[0] != "" {
			logins = append(logins, newTokens)
		}
		for _, response := range e.responses[0] {
			if header, has := response["header"].(object); has {
				revision, _ := strconv.ParseInt(fmt.Sprint(header["revision"]), 10, 64)
				g.revision = max(g.revision, revision)
			}
			if leader, has := response["leader"].(object); has {
				g.leader = leader
			}
		}
	}
	return requestsPerSequence, ""
}
