package main

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
)

// inRounds measures at the node and at Redis, one right after the other. Who is first
// is left to chance: the second one has the disk and the caches as the first left them.
func inRounds[T any](rounds int, run func(port int) (T, error)) (ours, theirs []T, err error) {
	ports := [2]int{nodePort, redisPort}
	for range rounds {
		var got [2]T
		for _, side := range rand.Perm(2) {
			if got[side], err = run(ports[side]); err != nil {
				return nil, nil, err
			}
		}
		ours, theirs = append(ours, got[0]), append(theirs, got[1])
	}
	return ours, theirs, nil
}

// verdict gives two cells of a table: the median of the rounds' ratios, and where
// that of endless rounds lies with a confidence of 95 %. Ratios are taken round by
// round, since a machine's speed changes less within one than between them.
func verdict(ours, theirs []figure) string {
	n := len(ours)
	ratios := make([]float64, n)
	for i := range ratios {
		ratios[i] = ours[i].perSecond / theirs[i].perSecond
	}
	slices.Sort(ratios)
	within := "too few rounds"
	if k := boundingRank(n); k > 0 {
		within = fmt.Sprintf("%.2f to %.2f", ratios[k-1], ratios[n-k])
	}
	return fmt.Sprintf("%.2f × | %s", (ratios[(n-1)/2]+ratios[n/2])/2, within)
}

// boundingRank gives the highest k for which the median lies between the k-th lowest
// and the k-th highest of n samples with 95 %, by the sign test; 0: there is none.
// n is 1000 at most.
func boundingRank(n int) (k int) {
	exactly := math.Pow(0.5, float64(n)) // the chance that k samples are below the median
	for atMost := exactly; atMost <= 0.025; atMost += exactly {
		exactly *= float64(n-k) / float64(k+1)
		k++
	}
	return k
}
