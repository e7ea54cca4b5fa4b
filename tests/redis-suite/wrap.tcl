# What the runner adds to Redis's suite, whose helpers source this file last. It is the same for
# Redis and for Chainring. Each test is reported in one line: `[result]: NAME | OUTCOME | WHY`.

set ::testing 0
set ::left_out {}
set ::reply_ms 30000

# The settings of Redis's internal encodings, with their defaults. CONFIG GET and CONFIG SET of
# these are answered here, and never reach the server. "ziplist" is an older name of "listpack".
array set ::encodings {
    hash-max-listpack-entries 128  hash-max-listpack-value 64
    list-max-listpack-size -2      list-compress-depth 0
    set-max-listpack-entries 128   set-max-listpack-value 64   set-max-intset-entries 512
    zset-max-listpack-entries 128  zset-max-listpack-value 64
    stream-node-max-entries 100    stream-node-max-bytes 4096
    tracking-table-max-keys 1000000
}

proc report {name outcome {why ""}} {
    set line [regsub -all {\s+} "$name | $outcome | [string range $why 0 999]" " "]
    send_data_packet $::test_server_fd result [regsub -all {[^ -~]} $line "?"]
}

rename ::redis::__dispatch__raw__ ::redis::send
proc ::redis::__dispatch__raw__ {id method argv} {
    if {[string equal -nocase $method config]} {
        lassign $argv action name value
        set setting [string map {ziplist listpack} $name]
        if {[info exists ::encodings($setting)]} {
            if {[string equal -nocase $action get]} { return [list $name $::encodings($setting)] }
            set ::encodings($setting) $value
            return OK
        }
    }
    ::redis::send $id $method $argv
}

# A reply that never comes fails its test, instead of stopping the unit.
proc ::redis::await_reply {fd} {
    if {[chan pending input $fd] > 0} return
    set timer [after $::reply_ms {set ::has_reply 0}]
    fileevent $fd readable {set ::has_reply 1}
    vwait ::has_reply
    fileevent $fd readable {}
    after cancel $timer
    if {!$::has_reply} { error "no reply within $::reply_ms ms" }
}

# A test that is refused an unsupported command does not pass, even if it expects some error.
# What prepares tests goes on after an error: not every test needs all that is prepared.
rename ::redis::redis_read_reply ::redis::read_reply
proc ::redis::redis_read_reply {id fd} {
    await_reply $fd
    set is_error [catch {::redis::read_reply $id $fd} reply]
    if {!$is_error && !$::redis::readraw($id)} { return $reply }
    if {[regexp {: ([A-Z_ -]+) is left out on purpose} $reply -> name]} {
        lappend ::left_out $name
    } elseif {!$is_error} {
        return $reply
    }
    if {$::testing} { error $reply }
}

# What a test that ended early leaves behind is not for the next one: blocked or subscribed
# connections, an open transaction, or another protocol.
proc clean_up {last_client} {
    set main [srv 0 client]
    foreach id [array names ::redis::fd] {
        set client ::redis::redisHandle$id
        if {$id > $last_client && $client ne $main} { catch {$client close} }
    }
    reconnect
}

# Runs the body of a test, and keeps its error, of which the suite drops ten characters.
proc run_body {code} {
    lassign {} ::left_out ::error_text
    set status [catch {uplevel 1 $code} result options]
    if {$status == 1} { set ::error_text $result }
    return -options $options $result
}

rename test suite_test
proc test {name code {expected undefined} {tags {}}} {
    if {![tags_acceptable [concat $::tags $tags] why]} return
    # When these fail, the later tests of their unit lose their connections.
    if {[regexp {^Tracking .*eviction|^Server is able to evacuate} $name]} return
    if {[info exists ::env(SKIP)] && [regexp -nocase $::env(SKIP) $name]} {
        report $name skipped
        return
    }
    lassign [list $::testing $::num_failed $::redis::id] outer failed last_client
    set ::testing 1
    uplevel 1 [list suite_test $name [list run_body $code] $expected $tags]
    set ::testing $outer
    if {[llength $::left_out]} {
        report $name failed "unsupported: [lindex $::left_out 0]"
    } elseif {$::num_failed == $failed} {
        report $name passed
        return
    } elseif {$::error_text ne ""} {
        report $name failed $::error_text
    } else {
        report $name failed [lindex $::tests_failed end 1]
    }
    clean_up $last_client
}

# An error outside of tests ends a part of the unit, and is reported too.
proc run_external_server_test {code overrides} [string map {
    {incr ::num_failed} {incr ::num_failed; report "outside of tests" failed $error}
} [info body run_external_server_test]]
