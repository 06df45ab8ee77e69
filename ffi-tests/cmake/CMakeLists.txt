# A user's project, built by scripts/check-install.sh.
cmake_minimum_required(VERSION 4.4)
project(user C)

find_package(quorate ${WANTED} REQUIRED)

add_executable(shared main.c)
target_link_libraries(shared PRIVATE quorate::quorate)
add_executable(static main.c)
target_link_libraries(static PRIVATE quorate::static)
