//go:build linux

package lossy

import (
	"context"
	"fmt"
	"path/filepath"
	"syscall"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"
)

// Mount shows an empty disk at dir, which must exist, until unmount is called. It
// needs /dev/fuse and the right to mount. Another process must use it: one that
// serves a file system and maps a file of it into its memory may stop for good.
func Mount(dir string) (d *Disk, unmount func() error, err error) {
	d = &Disk{names: map[string]*file{}}
	server, err := fs.Mount(dir, &node{d: d, f: &file{dir: true}}, &fs.Options{
		MountOptions: fuse.MountOptions{DirectMountStrict: true, FsName: "lossy", Name: "lossy", DisableXAttrs: true}})
	if err != nil {
		return nil, nil, fmt.Errorf("mounting a lossy disk at %s: %w", dir, err)
	}

	// A mount namespace that another test makes meanwhile keeps a copy of the mount. Only force ends the server then.
	return d, func() error {
		if err := syscall.Unmount(dir, syscall.MNT_FORCE); err != nil {
			return err
		}
		server.Wait()
		return nil
	}, nil
}

// node is a file to the kernel.
type node struct {
	fs.Inode
	d *Disk
	f *file
}

var _ interface {
	fs.NodeCreater
	fs.NodeMkdirer
	fs.NodeOpener
	fs.NodeReader
	fs.NodeWriter
	fs.NodeFsyncer
	fs.NodeGetattrer
	fs.NodeSetattrer
	fs.NodeRenamer
	fs.NodeUnlinker
	fs.NodeRmdirer
	fs.NodeStatfser
} = (*node)(nil)

func (n *node) childPath(name string) string { return filepath.Join(n.Path(nil), name) }

func (n *node) attr(a *fuse.Attr) {
	a.Mode, a.Blksize = syscall.S_IFREG|0o600, 4096
	if n.f.dir {
		a.Mode = syscall.S_IFDIR | 0o700
	}
	a.Size = n.d.size(n.f)
	a.Blocks = (a.Size + sector - 1) / sector
}

func (n *node) add(ctx context.Context, name string, dir bool, out *fuse.EntryOut) *fs.Inode {
	c := &node{d: n.d, f: &file{dir: dir}}
	mode := uint32(syscall.S_IFREG)
	if dir {
		mode = syscall.S_IFDIR
	}
	inode := n.NewInode(ctx, c, fs.StableAttr{Mode: mode})
	n.d.move(move{to: n.childPath(name), f: c.f})
	c.attr(&out.Attr)
	return inode
}

func (n *node) Create(
	ctx context.Context, name string, _, _ uint32, out *fuse.EntryOut,
) (*fs.Inode, fs.FileHandle, uint32, syscall.Errno) {
	return n.add(ctx, name, false, out), nil, 0, 0
}

func (n *node) Mkdir(ctx context.Context, name string, _ uint32, out *fuse.EntryOut) (*fs.Inode, syscall.Errno) {
	return n.add(ctx, name, true, out), 0
}

func (n *node) Unlink(_ context.Context, name string) syscall.Errno {
	n.d.move(move{from: n.childPath(name)})
	return 0
}

func (n *node) Rmdir(ctx context.Context, name string) syscall.Errno { return n.Unlink(ctx, name) }

func (n *node) Rename(_ context.Context, name string, parent fs.InodeEmbedder, to string, _ uint32) syscall.Errno {
	n.d.move(move{from: n.childPath(name), to: filepath.Join(parent.EmbeddedInode().Path(nil), to)})
	return 0
}

func (n *node) Open(_ context.Context, flags uint32) (fs.FileHandle, uint32, syscall.Errno) {
	if flags&syscall.O_TRUNC != 0 {
		return nil, 0, n.d.write(n.f, write{})
	}
	return nil, 0, 0
}

func (n *node) Read(_ context.Context, _ fs.FileHandle, to []byte, at int64) (fuse.ReadResult, syscall.Errno) {
	return fuse.ReadResultData(n.d.read(n.f, to, at)), 0
}

func (n *node) Write(_ context.Context, _ fs.FileHandle, data []byte, at int64) (uint32, syscall.Errno) {
	return uint32(len(data)), n.d.write(n.f, write{at, data})
}

func (n *node) Fsync(context.Context, fs.FileHandle, uint32) syscall.Errno { return n.d.sync(n.f) }

func (n *node) Getattr(_ context.Context, _ fs.FileHandle, out *fuse.AttrOut) syscall.Errno {
	n.attr(&out.Attr)
	return 0
}

func (n *node) Setattr(
	_ context.Context, _ fs.FileHandle, in *fuse.SetAttrIn, out *fuse.AttrOut,
) (errno syscall.Errno) {
	if size, ok := in.GetSize(); ok {
		errno = n.d.write(n.f, write{at: int64(size)})
	}
	n.attr(&out.Attr)
	return errno
}

func (n *node) Statfs(_ context.Context, out *fuse.StatfsOut) syscall.Errno {
	out.Bsize, out.Blocks, out.Bfree, out.Bavail, out.NameLen = 4096, 1<<20, 1<<19, 1<<19, 255
	return 0
}
