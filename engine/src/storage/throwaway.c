/* The log of a throwaway database (src/embedded/throwaway.rs). It has to outlive the node's process, but not the program: whoever finds
 * the directory after that removes it. So the page cache is enough. */
#include "common.h"

#include <fcntl.h>
#include <limits.h>
#include <sys/stat.h>
#include <unistd.h>

#include "src/raft/uv_os.h"

/* It contains the path of its directory. A copy elsewhere is an ordinary database. */
#define MARK "quorate-throwaway"

bool quorate_is_throwaway(const char *directory)
{
	char path[UV__PATH_SZ], marked[PATH_MAX] = "";
	int mark = UvOsJoin(directory, MARK, path) == 0 ? open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK) : -1;
	if (mark < 0) {
		return false;
	}
	ssize_t length = read(mark, marked, sizeof marked - 1);
	close(mark);
	/* The node may know its directory by a descriptor. A link in the place of one that was moved does not count. */
	struct stat own, named;
	return length > 0 && stat(directory, &own) == 0 && lstat(marked, &named) == 0 && own.st_dev == named.st_dev &&
	       own.st_ino == named.st_ino;
}

int quorate_create_sparse(const char *directory, const char *name, size_t size)
{
	char path[UV__PATH_SZ];
	int file = UvOsJoin(directory, name, path) == 0 ? open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, S_IRUSR | S_IWUSR) : -1;
	if (file >= 0 && ftruncate(file, (off_t)size) != 0) {
		close(file);
		unlink(path);
		return -1;
	}
	return file;
}
