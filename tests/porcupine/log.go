// Searches with Porcupine for an order of the operations, and thereby decides which unknown writes took effect.
//
// etcd's nondeterministic model tries every subset of the unknown writes, and needs the WAL to keep that set small.
// This search takes the steps of etcd's deterministic model instead. It lets an unknown write happen only where that
// can matter, and leaves the others until after the end of the history, which loses no linearization.
package main

import (
	"slices"

	"github.com/anishathalye/porcupine"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/tests/v3/robustness/model"
)

type state struct {
	model.EtcdState
	hasEnded bool
}

// The input of an operation that follows all answered ones.
type endOfHistory struct{}

type searcher struct {
	// The revisions that answered writes made.
	taken map[int64]bool
	// The highest revision that any client saw.
	newest    int64
	sightings *sightings
}

// search returns the answered operations and the unknown writes that took effect, in a linearizable order.
func search(h *history, sightings *sightings) (porcupine.CheckResult, []porcupine.Operation) {
	s, end := newSearcher(h, sightings), int64(h.end)
	operations := append(slices.Clone(h.answered), porcupine.Operation{Input: endOfHistory{}, Call: end + 1, Return: end + 2})
	for _, write := range h.unknown {
		write.Return = end + 3
		operations = append(operations, write)
	}
	initial := model.DeterministicModel(h.keys).Init().(model.EtcdState)
	result, info := porcupine.CheckOperationsVerbose(porcupine.Model{
		Init: func() any { return state{EtcdState: initial} },
		Step: func(before, input, output any) (bool, any) { return s.step(before.(state), input, output) },
		Equal: func(a, b any) bool {
			return a.(state).hasEnded == b.(state).hasEnded && a.(state).Equal(b.(state).EtcdState)
		},
	}, operations, searchLimit)
	if result != porcupine.Ok {
		return result, nil
	}
	var order []porcupine.Operation
	store := initial
	for _, index := range info.PartialLinearizations()[0][0] {
		operation := operations[index]
		request, isRequest := operation.Input.(model.EtcdRequest)
		if !isRequest {
			break
		}
		var response model.MaybeEtcdResponse
		if store, response = store.Step(request); index > len(h.answered) {
			operation.Output = model.MaybeEtcdResponse{Persisted: true, PersistedRevision: response.Revision}
		}
		order = append(order, operation)
	}
	return result, order
}

func newSearcher(h *history, sightings *sightings) *searcher {
	s := &searcher{taken: map[int64]bool{}, sightings: sightings}
	for _, operation := range h.answered {
		response := operation.Output.(model.MaybeEtcdResponse)
		s.newest = max(s.newest, response.Revision)
		if madeRevision(operation.Input.(model.EtcdRequest), response) {
			s.taken[response.Revision] = true
		}
	}
	for _, watch := range h.watches {
		s.newest = max(s.newest, watch.reached)
	}
	return s
}

func madeRevision(request model.EtcdRequest, response model.MaybeEtcdResponse) bool {
	if response.Txn == nil {
		return false
	}
	steps := request.Txn.OperationsOnSuccess
	if response.Txn.Failure {
		steps = request.Txn.OperationsOnFailure
	}
	return slices.ContainsFunc(steps, func(step model.EtcdOperation) bool { return step.Type == model.PutOperation }) ||
		slices.ContainsFunc(response.Txn.Results, func(result model.EtcdOperationResult) bool { return result.Deleted > 0 })
}

func (s *searcher) step(before state, input, output any) (bool, state) {
	request, isRequest := input.(model.EtcdRequest)
	if before.hasEnded || !isRequest {
		return s.sightings == nil || before.Revision >= s.newest, state{before.EtcdState, true}
	}
	after, expected := before.Step(request)
	response, wrote := output.(model.MaybeEtcdResponse), after.Revision > before.Revision
	var isLegal bool
	switch {
	case response.Error == "":
		isLegal = model.Match(expected, response)
	case wrote:
		isLegal = !s.taken[after.Revision] && after.Revision <= s.newest
	default:
		isLegal = after.CompactRevision > before.CompactRevision
	}
	if isLegal && wrote && s.sightings != nil {
		isLegal = s.sightings.allow(before.EtcdState, after, response.Error == "")
	}
	return isLegal, state{EtcdState: after}
}

// Sightings are what watches and reads show of single revisions. Several logs may explain the responses, and etcd's
// validation would reject a correct watch against the wrong one.
type sightings struct {
	// The record that each revision wrote, and the one that it replaced. A tombstone has version 0.
	written, replaced map[int64]model.KeyValue
	watches           []*watch
	// The keys that any request puts.
	keys []string
}

func collectSightings(h *history) *sightings {
	keys := writtenKeys(slices.Concat(h.answered, h.unknown))
	s := &sightings{map[int64]model.KeyValue{}, map[int64]model.KeyValue{}, h.watches, keys}
	for _, operation := range h.answered {
		if read := operation.Output.(model.MaybeEtcdResponse).Range; read != nil {
			for _, record := range read.KVs {
				s.written[record.ModRevision] = record
			}
		}
	}
	for _, watch := range h.watches {
		for _, event := range watch.events {
			s.written[event.Kv.ModRevision] = record(event.Kv)
			if previous := event.PrevKv; previous != nil {
				s.written[previous.ModRevision], s.replaced[event.Kv.ModRevision] = record(previous), record(previous)
			}
		}
	}
	return s
}

func record(kv *mvccpb.KeyValue) model.KeyValue {
	value := model.ValueRevision{Value: model.ToValueOrHash(string(kv.Value)), ModRevision: kv.ModRevision, Version: kv.Version}
	return model.KeyValue{Key: string(kv.Key), ValueRevision: value}
}

// allow tells whether a write fits what the clients saw of its revision.
func (s *sightings) allow(before, after model.EtcdState, isAnswered bool) bool {
	revision, changed := after.Revision, 0
	for before.KeyValues[changed] == after.KeyValues[changed] {
		changed++
	}
	recordIn := func(store model.EtcdState) model.KeyValue {
		if value := store.KeyValues[changed]; value != nil {
			return model.KeyValue{Key: store.Keys[changed], ValueRevision: *value}
		}
		return model.KeyValue{Key: store.Keys[changed], ValueRevision: model.ValueRevision{ModRevision: revision}}
	}
	if seen, ok := s.replaced[revision]; ok && seen != recordIn(before) {
		return false
	}
	if seen, ok := s.written[revision]; ok {
		return seen == recordIn(after)
	}
	// A silent watch rules out its keys. If that leaves no choice, the watch has missed an event in every log. etcd's
	// validation reports that, whereas the search would first try every subset of the unknown writes.
	isRuledOut := func(key string) bool {
		return slices.ContainsFunc(s.watches, func(w *watch) bool {
			return w.isExpressible && w.Request.Revision <= revision && revision <= w.reached && w.contains(key)
		})
	}
	isPossible := func(key string) bool { return !isRuledOut(key) }
	return isAnswered || isPossible(after.Keys[changed]) || !slices.ContainsFunc(s.keys, isPossible)
}
