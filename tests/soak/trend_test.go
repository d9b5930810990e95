// The judge on synthetic series.
package main

import (
	"math"
	"math/rand"
	"testing"
	"time"
)

// noisy adds a shape to saw-teeth, jitter and spikes, each larger than the tolerance.
func noisy(seed int64, run time.Duration, shape func(progress float64) float64) (points []point) {
	dice := rand.New(rand.NewSource(seed))
	period, phase := 10+50*dice.Float64(), dice.Float64()
	for at := time.Duration(0); at < run; at += time.Second {
		value := 100 + 40*math.Mod(phase+at.Seconds()/period, 1) + 10*dice.Float64()
		if dice.Intn(10) == 0 {
			value += 1000 * dice.Float64()
		}
		points = append(points, point{at, value + shape(float64(at)/float64(run))})
	}
	return points
}

func between(from, to, height float64) func(float64) float64 {
	return func(x float64) float64 {
		if x >= from && x < to {
			return height
		}
		return 0
	}
}

func TestShapes(t *testing.T) {
	for _, it := range []struct {
		name  string
		run   time.Duration
		leaks bool
		shape func(float64) float64
	}{
		{"level", time.Hour, false, between(0, 1, 0)},
		{"level in a short run", shortestRun, false, between(0, 1, 0)},
		{"a cache that fills", time.Hour, false, func(x float64) float64 { return 1000 * min(x, 0.25) }},
		{"shrinking", time.Hour, false, func(x float64) float64 { return -50 * x }},
		{"ten busy minutes", time.Hour, false, between(0.66, 0.84, 500)},
		{"a busy end", time.Hour, false, between(0.91, 1, 500)},
		{"an early dip", time.Hour, false, between(0.25, 0.33, -50)},
		{"a leak smaller than the teeth", time.Hour, true, func(x float64) float64 { return 18 * x }},
		{"a leak in a short run", shortestRun, true, func(x float64) float64 { return 40 * x }},
		{"a leak behind a busy start", time.Hour, true, func(x float64) float64 { return 25*x + between(0, 0.33, 500)(x) }},
		{"stairs", time.Hour, true, func(x float64) float64 { return 6 * math.Floor(5*x) }},
		{"a vector that doubles", time.Hour, true, func(x float64) float64 { return 32 * math.Exp2(math.Ceil(math.Log2(x))) }},
		{"a late leak", time.Hour, true, func(x float64) float64 { return 300 * max(0, x-0.8) }},
	} {
		for seed := range int64(50) {
			if found := judge(noisy(seed, it.run, it.shape), it.run, tolerance{amount: 8}); (found.verdict() != nil) != it.leaks {
				t.Errorf("%s, seed %d: %+.1f", it.name, seed, found)
			}
		}
	}
}

func TestRelativeTolerance(t *testing.T) {
	for height, leaks := range map[float64]bool{50: false, 150: true} {
		found := judge(noisy(0, time.Hour, between(0.6, 1, height)), time.Hour, tolerance{part: 1})
		if (found.verdict() != nil) != leaks {
			t.Errorf("a step of %v: %+.1f", height, found)
		}
	}
}

func TestMissingSamplesFail(t *testing.T) {
	points := noisy(0, 50*time.Minute, between(0, 1, 0))
	if judge(points, time.Hour, tolerance{amount: 8}).verdict() == nil {
		t.Error("a series that ends early has passed")
	}
}
