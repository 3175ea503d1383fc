package command

import "testing"

func tableOfSet() *Table { return NewTable([]Spec{{Name: "SET", Flags: Write}}) }

// Libraries send names in lower case, and each member looks each of them up.
func TestANameIsFoundInAnyCaseAndTheUsualOnesAreNotConverted(t *testing.T) {
	table := tableOfSet()
	for name, usual := range map[string]bool{"SET": true, "set": true, "sEt": false} {
		var found *Spec
		sent := []byte(name)
		if allocations := testing.AllocsPerRun(10, func() { found = table.Find(sent) }); usual && allocations > 0 {
			t.Errorf("%s takes %v allocations", name, allocations)
		}
		if found != table.All()[0] {
			t.Errorf("%s is not found", name)
		}
	}
}

func BenchmarkFind(b *testing.B) {
	table := tableOfSet()
	for _, name := range []string{"SET", "set", "sEt"} {
		b.Run(name, func(b *testing.B) {
			for sent := []byte(name); b.Loop(); {
				table.Find(sent)
			}
		})
	}
}
