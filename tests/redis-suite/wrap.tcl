# What the runner adds to Redis' suite, whose helpers source this file last. A test ends at its
# first command that docs/commands.md leaves out. Each test is told of in one line:
# `[result]: NAME | OUTCOME | WHY`.

set ::testing 0
set ::left_out {}

proc tell {name outcome {why ""}} {
    set line [regsub -all {\s+} "$name | $outcome | $why" " "]
    send_data_packet $::test_server_fd result $line
}

rename ::redis::__dispatch__raw__ ::redis::send
proc ::redis::__dispatch__raw__ {id method argv} {
    foreach name [list $method "$method [lindex $argv 0]"] {
        set name [string toupper $name]
        if {$::testing && $name in $::env(LEFT_OUT)} {
            lappend ::left_out $name
            error "$name is left out"
        }
    }
    ::redis::send $id $method $argv
}

# What prepares tests goes on after an error: not every test needs all that is prepared.
rename ::redis::redis_read_reply ::redis::read_reply
proc ::redis::redis_read_reply {id fd} {
    if {![catch {::redis::read_reply $id $fd} reply]} { return $reply }
    if {$::testing} { error $reply }
}

rename test suite_test
proc test {name code {expected undefined} {tags {}}} {
    if {![tags_acceptable [concat $::tags $tags] why]} {
        tell $name ignored $why
        return
    }
    set outer $::testing
    set ::testing 1
    set failed $::num_failed
    uplevel 1 [list suite_test $name "set ::left_out {}\n$code" $expected $tags]
    set ::testing $outer
    if {[llength $::left_out]} {
        tell $name "left out" [lindex $::left_out 0]
    } elseif {$::num_failed > $failed} {
        tell $name failed [join [lrange [lindex $::tests_failed end] 1 end]]
    } else {
        tell $name passed
        return
    }
    # What a test has changed of its connection before it ended is not for the next one.
    reconnect
}

# An error outside of tests ends a part of the unit, and is told of too.
proc run_external_server_test {code overrides} [string map {
    {incr ::num_failed} {incr ::num_failed; tell "outside of tests" failed $error}
} [info body run_external_server_test]]
