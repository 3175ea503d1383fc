package folder

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/parlorchat/parlor/storage"
)

// Disk is a file system, in bytes.
type Disk struct {
	Total uint64 `json:"total"`
	Free  uint64 `json:"free"`

	// Files is how many it can have at most, 0 if it has no such limit; FreeFiles how many more.
	Files, FreeFiles uint64 `json:"-"`

	Device uint64 `json:"-"` // tells file systems apart on this machine
}

// TableDisk tells a table in a folder how large its disk is.
func TableDisk(disk func(string) Disk, dir string) func() storage.Disk {
	return func() storage.Disk {
		d := disk(dir)
		return storage.Disk{Total: int64(d.Total), Free: int64(d.Free)}
	}
}

// Fullest gives the disk of which the least share is free, of those that a data folder, its log and its table are on.
func Fullest(disk func(string) Disk, dir string) Disk {
	fullest := disk(dir)
	for _, p := range places() {
		d := disk(filepath.Join(dir, p.name))
		if float64(d.Free)*float64(fullest.Total) < float64(fullest.Free)*float64(d.Total) {
			fullest = d
		}
	}
	return fullest
}

// LogSize is how many bytes the files of the log take in a data folder.
func LogSize(dir string) (size uint64) {
	entries, _ := os.ReadDir(filepath.Join(dir, Log)) // there may be no log yet
	for _, e := range entries {
		if info, err := e.Info(); err == nil { // else it was cut off just now
			size += uint64(info.Size())
		}
	}
	return size
}

// Ballast is how large the file of a data folder is that only takes room; 0 if
// there is none.
func Ballast(dir string) uint64 {
	info, err := os.Lstat(filepath.Join(dir, BallastFile))
	if err != nil {
		return 0
	}
	return uint64(info.Size())
}

// SizeText writes a number of bytes for people: 96 B, 1.5 MB.
func SizeText[N int64 | uint64](bytes N) string {
	units := []string{"B", "KB", "MB", "GB", "TB"}
	v, u := float64(bytes), 0
	for v >= 1024 && u < len(units)-1 {
		v, u = v/1024, u+1
	}
	return strings.TrimSuffix(strconv.FormatFloat(v, 'f', 1, 64), ".0") + " " + units[u]
}
