// Tells growth from saw-teeth and noise. Both only add to a series, whereas a leak also lifts its lowest values.
package main

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"time"
)

const (
	shortestWarmUp = 2 * time.Minute
	// About the longest saw-tooth.
	shortestWindow             = time.Minute
	fewestWindows, mostWindows = 4, 9
	shortestRun                = shortestWarmUp + fewestWindows*shortestWindow
	floorQuantile              = 0.1
)

type point struct {
	at    time.Duration
	value float64
}

// A tolerance is an amount plus a part of the first floor. It is the same for any run, so longer ones see slower leaks.
type tolerance struct{ amount, part float64 }

type trend struct {
	floors          []float64
	growth, allowed float64
}

func warmUp(run time.Duration) time.Duration { return max(shortestWarmUp, run/4) }

// quantile is NaN without values.
func quantile(values []float64, part float64) float64 {
	if len(values) == 0 {
		return math.NaN()
	}
	return slices.Sorted(slices.Values(values))[int(part*float64(len(values)-1))]
}

// floors returns a low quantile of each window after the warm-up.
func floors(points []point, run time.Duration) (lows []float64) {
	start := warmUp(run)
	count := min(mostWindows, (run-start)/shortestWindow)
	windows := make([][]float64, count)
	for _, p := range points {
		if p.at >= start && p.at < run {
			number := (p.at - start) * count / (run - start)
			windows[number] = append(windows[number], p.value)
		}
	}
	for _, values := range windows {
		lows = append(lows, quantile(values, floorQuantile))
	}
	return lows
}

// slope is the median over all pairs (Theil–Sen), which a few odd windows cannot move.
func slope(values []float64) float64 {
	var slopes []float64
	for later := range values {
		for earlier := range later {
			slopes = append(slopes, (values[later]-values[earlier])/float64(later-earlier))
		}
	}
	return quantile(slopes, 0.5)
}

func judge(points []point, run time.Duration, limit tolerance) trend {
	lows := floors(points, run)
	count := len(lows)
	steady := slope(lows) * float64(count-1)
	// The median would overlook a single step, or a leak that begins late.
	sudden := slices.Min(lows[count-2:]) - slices.Max(lows[:2])
	return trend{lows, max(steady, sudden), limit.amount + limit.part*lows[0]}
}

func (t trend) verdict() error {
	if slices.ContainsFunc(t.floors, math.IsNaN) {
		return errors.New("could not be measured for a whole window")
	}
	if t.growth > t.allowed {
		return fmt.Errorf("grew by %.1f, more than %.1f", t.growth, t.allowed)
	}
	return nil
}
