package folder

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"os"
	"path/filepath"
)

const socketPathMax = 100 // systems allow little more

// Socket is the path of a data folder's socket. If the folder's own path
// is too long for one, it is in the folder for temporary files.
func Socket(dir string) string {
	if abs, err := filepath.Abs(dir); err == nil {
		dir = abs
	}
	path := filepath.Join(dir, socketFile)
	if len(path) <= socketPathMax {
		return path
	}
	uid, ok := ownerOf(dir) // root may ask, too
	if !ok {
		uid = os.Getuid()
	}
	sum := sha256.Sum256([]byte(dir))
	return filepath.Join(os.TempDir(), fmt.Sprintf("parlor-%d-%s", uid, hex.EncodeToString(sum[:6])), socketFile)
}

// PrepareSocket makes the folder in which the Socket is, and gives the socket's path. Among
// temporary files anybody may have made it first, and could put a socket of his own there: that is refused.
func PrepareSocket(dir string) (string, error) {
	path := Socket(dir)
	place := filepath.Dir(path)
	if err := os.MkdirAll(place, 0o700); err != nil {
		return "", err
	}
	if abs, err := filepath.Abs(dir); err != nil || place == abs {
		return path, err
	}
	info, err := os.Lstat(place)
	if err != nil {
		return "", err
	}
	if uid, known := ownerOf(place); !info.IsDir() || known && uid != os.Geteuid() {
		return "", fmt.Errorf("%s is not a folder of this user's: remove it, or give the data folder a shorter name", place)
	}
	return path, nil
}
