/* Prints the stack of a thread that crashes, with the names of its functions.
 *
 * The C library names only exported functions, and libraries that read more allocate memory, whose lock the thread may hold. So this
 * looks into the symbol table of each file itself. The offsets are for addr2line, with the separate debug symbols. */
#include "common.h"

EXPORTED void quorate_engine_print_backtrace(void);

#ifdef __GLIBC__

#include <assert.h>
#include <dlfcn.h>
#include <execinfo.h>
#include <fcntl.h>
#include <link.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#define MOST_FRAMES 32

WRAPPED(__assert_fail);

struct file {
	const char *bytes;
	size_t size;
};

/* Returns NULL unless the file has these bytes. */
static const void *part_of(struct file file, size_t offset, size_t size)
{
	return offset <= file.size && size <= file.size - offset ? file.bytes + offset : NULL;
}

static const char *name_in(struct file file, uintptr_t address)
{
	const ElfW(Ehdr) *header = part_of(file, 0, sizeof *header);
	const ElfW(Shdr) *sections = part_of(file, header->e_shoff, header->e_shnum * sizeof *sections);
	for (size_t i = 0; sections != NULL && i < header->e_shnum; i++) {
		if (sections[i].sh_type != SHT_SYMTAB || sections[i].sh_link >= header->e_shnum) {
			continue;
		}
		const ElfW(Sym) *symbols = part_of(file, sections[i].sh_offset, sections[i].sh_size);
		for (size_t j = 0; symbols != NULL && j < sections[i].sh_size / sizeof *symbols; j++) {
			if (ELF64_ST_TYPE(symbols[j].st_info) == STT_FUNC && address - symbols[j].st_value < symbols[j].st_size) {
				return part_of(file, sections[sections[i].sh_link].sh_offset + symbols[j].st_name, 1);
			}
		}
	}
	return NULL;
}

/* The result is empty unless the file is the one that was loaded at `start`: an upgrade may have replaced it. The first bytes have the
 * headers and the build id. */
static struct file map_file(const char *path, const void *start)
{
	enum { COMPARED = 1024 };
	int descriptor = open(path[0] == '\0' ? "/proc/self/exe" : path, O_RDONLY | O_CLOEXEC);
	if (descriptor < 0) {
		return (struct file){ 0 };
	}
	off_t size = lseek(descriptor, 0, SEEK_END);
	void *bytes = size < COMPARED ? MAP_FAILED : mmap(NULL, (size_t)size, PROT_READ, MAP_PRIVATE, descriptor, 0);
	close(descriptor);
	return bytes != MAP_FAILED && memcmp(bytes, start, COMPARED) == 0 ? (struct file){ bytes, (size_t)size } : (struct file){ 0 };
}

static bool print_frame(int number, const char *address)
{
	Dl_info place = { .dli_fname = "?" };
	struct link_map *object = NULL;
	bool is_known = dladdr1(address, &place, (void **)&object, RTLD_DL_LINKMAP) != 0;
	uintptr_t offset = (uintptr_t)address - (is_known ? object->l_addr : 0);
	struct file file = is_known ? map_file(object->l_name, place.dli_fbase) : (struct file){ 0 };
	const char *name = file.bytes == NULL ? NULL : name_in(file, offset);
	name = name != NULL ? name : place.dli_sname;
	char line[256];
	int size = snprintf(line, sizeof line, "  #%d %.120s (%.80s+0x%zx)\n", number, name != NULL ? name : "?", basename(place.dli_fname),
			    (size_t)offset);
	if (file.bytes != NULL) {
		munmap((void *)file.bytes, file.size);
	}
	return write(STDERR_FILENO, line, (size_t)size) == size;
}

/* For a signal handler. Only the first call in a process prints. */
void quorate_engine_print_backtrace(void)
{
	static atomic_flag has_printed = ATOMIC_FLAG_INIT;
	void *frames[MOST_FRAMES];
	int count = atomic_flag_test_and_set(&has_printed) ? 0 : backtrace(frames, MOST_FRAMES);
	/* A return address may lie behind the end of its function. */
	for (int i = 1; i < count && print_frame(i, (char *)frames[i] - 1); i++) {
	}
}

/* The first backtrace of a process loads the unwinder, and allocates. */
void quorate_load_unwinder(void)
{
	backtrace((void *[1]){ NULL }, 1);
}

/* A node inside a program has no signal handler, but most crashes of dqlite are assertions. */
void __wrap___assert_fail(const char *assertion, const char *file, unsigned line, const char *function)
{
	quorate_engine_print_backtrace();
	__real___assert_fail(assertion, file, line, function);
}

#else

/* musl has no backtrace(3). */
void quorate_engine_print_backtrace(void)
{
}

void quorate_load_unwinder(void)
{
}

#endif
