package resp

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestWhenWritesComeInPipelines(t *testing.T) {
	type clients struct{ number, writes int } // of each in a span
	importers, few := clients{100, bulkCommands}, clients{pipeliningLead/bulkCommands - 1, bulkCommands}
	lasting := func(spans int, c ...clients) [][]clients { return slices.Repeat([][]clients{c}, spans) }
	for name, c := range map[string]struct {
		spans [][]clients
		told  []bool
	}{
		"an import":                     {lasting(30, importers), []bool{true}},
		"… beside some others":          {lasting(30, importers, clients{500, 1}), []bool{true}},
		"… that ends":                   {slices.Concat(lasting(1, importers), lasting(pipeliningStays)), []bool{true, false}},
		"… that stumbles":               {slices.Repeat(slices.Concat(lasting(1, importers), lasting(pipeliningStays-1)), 3), []bool{true}},
		"… after a crowd":               {slices.Concat(lasting(30, clients{5000, 1}), lasting(1, importers)), []bool{true}},
		"not beside a larger crowd":     {lasting(30, importers, clients{2000, 1}), nil},
		"not a few pipelines, for long": {lasting(30, few), nil},
		"not short ones":                {lasting(30, clients{1000, bulkCommands - 1}), nil},
	} {
		synctest.Test(t, func(t *testing.T) {
			var p pipelining
			var told []bool
			stop := make(chan struct{})
			go p.watch(stop, func(on bool) { told = append(told, on) })
			for _, span := range c.spans {
				for _, some := range span {
					for range some.number {
						p.note(some.writes)
					}
				}
				time.Sleep(pipeliningSpan)
				synctest.Wait()
			}
			close(stop)
			if synctest.Wait(); !slices.Equal(told, c.told) {
				t.Errorf("%s: told %v, want %v", name, told, c.told)
			}
		})
	}
}
