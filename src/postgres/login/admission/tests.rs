use super::*;
use crate::error::Outcome;
use crate::net::deadline::Deadline;
use std::sync::atomic::AtomicU32;

fn same() -> Fingerprint {
    Fingerprint::default()
}

fn refusal() -> Error {
    Error::new(ErrorKind::Authentication, "wrong password")
        .with_sqlstate("28P01")
        .with_outcome(Outcome::NotSent)
}

/// Moves the last refusal this far into the past.
fn wait(admission: &Admission, time: Duration) {
    if let Some(refusal) = &mut admission.state.lock().refused {
        refusal.when -= time;
    }
}

#[test]
fn several_pools_together_try_a_password_three_times() {
    let admission = Admission::default();
    let opened = Instant::now() - 3 * PAUSE;
    admission.check(opened, same).unwrap();
    let error = admission.refused(refusal(), same(), true);
    assert_eq!(error.message(), "wrong password");
    assert!(
        admission.check(opened, same).is_err() && admission.check_any_refusal(|| None).is_err()
    );
    // A minute later, a call may try again, and nothing else.
    wait(&admission, PAUSE);
    admission.check(opened, same).unwrap();
    assert!(admission.check_any_refusal(|| None).is_err());
    let error = admission.refused(refusal(), same(), true);
    for error in [error, admission.check(opened, same).unwrap_err()] {
        for part in ["refused 2 times", "reset", "wrong password"] {
            assert!(error.message().contains(part), "{error}");
        }
        assert_eq!(error.sqlstate(), Some("28P01"));
    }
    wait(&admission, PAUSE);
    assert!(admission.check(opened, same).is_err());
    wait(&admission, DIRECTORY_PAUSE);
    admission.check(opened, same).unwrap();
    // The password may have been corrected before a new pool is opened.
    let newer = Instant::now();
    admission.check(newer, same).unwrap();
    admission.refused(refusal(), same(), true);
    assert!(
        admission.check(newer, same).is_err() && admission.check(Instant::now(), same).is_err()
    );
    admission.forget();
    admission.check(opened, same).unwrap();
    admission.refused(refusal(), same(), true);
    admission.admitted();
    admission.check_any_refusal(|| None).unwrap();
}

#[test]
fn a_refusal_that_cannot_lock_the_user_out_is_tried_again_after_a_growing_pause() {
    let of_postgres = |text: &str, sqlstate: &str| {
        let error = Error::new(ErrorKind::Authentication, text).with_sqlstate(sqlstate);
        error.with_field(ErrorField::Routine, "auth_failed")
    };
    let of_picodata = Error::new(
        ErrorKind::Authentication,
        "authentication failed for user 'app'",
    );
    let growing = [5, 10, 20, 40, 60, 60];
    for (error, was_checked, expected) in [
        (
            of_postgres("Passwort-Authentifizierung fehlgeschlagen", "28P01"),
            true,
            &growing[..],
        ),
        (
            of_postgres("no pg_hba.conf entry", "28000"),
            false,
            &growing,
        ),
        (
            of_postgres("LDAP authentication failed", "28000"),
            true,
            &[60],
        ),
        (of_picodata.with_sqlstate("28P01"), true, &[60; 6]),
    ] {
        let admission = Admission::default();
        let opened = Instant::now() - 3 * PAUSE;
        let pause = |_| {
            admission.refused(error.copy(), same(), was_checked);
            (1..=24).map(|step| 5 * step).find(|_| {
                wait(&admission, FIRST_PAUSE);
                admission.check(opened, same).is_ok()
            })
        };
        let pauses: Vec<_> = (0..6).map_while(pause).collect();
        assert_eq!(pauses, expected, "{error}");
    }
}

#[test]
fn one_of_many_concurrent_logins_is_refused() {
    let admission = Admission::default();
    let opened = Instant::now();
    let call = Call::until(Deadline::after(Duration::from_secs(20)));
    let sent = AtomicU32::new(0);
    std::thread::scope(|scope| {
        for _ in 0..16 {
            scope.spawn(|| {
                let mut turn = admission.turn(opened, Attempt::ALONE);
                let login = turn.take(&call).and_then(|()| {
                    sent.fetch_add(1, Ordering::Relaxed);
                    std::thread::sleep(Duration::from_millis(20));
                    Err::<(), _>(refusal())
                });
                assert_eq!(turn.end(login).unwrap_err().sqlstate(), Some("28P01"));
            });
        }
    });
    assert_eq!(sent.into_inner(), 1);
    let error = admission.check(opened, same).unwrap_err();
    assert_eq!(
        error.message(),
        "wrong password",
        "the others count nothing"
    );
}

#[test]
fn a_new_password_is_tried_at_once_unless_the_user_may_be_locked_out() {
    for (text, expected) in [
        ("password authentication failed for user \"app\"", 10),
        ("authentication failed for user 'app'", 3),
    ] {
        let admission = Admission::default();
        let opened = Instant::now();
        let is_tried = |password: &u32| {
            let credentials = Fingerprint::of(password);
            let is_tried = admission.check(opened, || credentials).is_ok();
            let error = Error::new(ErrorKind::Authentication, text).with_sqlstate("28P01");
            admission.refused(error, credentials, true);
            assert!(admission.check(opened, || credentials).is_err());
            is_tried
        };
        assert_eq!((0..10).take_while(is_tried).count(), expected);
    }
}

#[test]
fn errors_of_the_client_are_not_counted() {
    let admission = Admission::default();
    let opened = Instant::now();
    for _ in 0..5 {
        admission.refused(
            Error::new(ErrorKind::Authentication, "none is configured"),
            same(),
            false,
        );
        admission.check(opened, same).unwrap();
        // Only a call may try again.
        assert!(admission.check_any_refusal(|| None).is_err());
    }
}

#[test]
fn equal_credentials_share_their_login_state() {
    let of = |password: &str| Admission::of(("user", password, "10.0.0.1:1"));
    let first = of("a");
    assert!(Arc::ptr_eq(&first, &of("a")) && !Arc::ptr_eq(&first, &of("b")));
    first.refused(refusal(), same(), true);
    drop(first);
    of("c");
    assert!(of("a").check_any_refusal(|| None).is_err());
    // A child knows the refusal too, and has its own locks.
    assert!(of("a").of_child().check_any_refusal(|| None).is_err());
}

#[test]
fn an_instance_that_alone_refuses_is_asked_again_after_a_minute() {
    let (admission, opened) = (Admission::default(), Instant::now() - 3 * PAUSE);
    let turn = |address| admission.turn(opened, Attempt::ALONE).at(address, 2);
    let refuse = |more: &str| {
        let error = Error::new(
            ErrorKind::Authentication,
            format!("{REFUSAL_OF_PICODATA}app'{more}"),
        );
        turn("a")
            .end::<()>(Err(error.with_sqlstate("28P01")))
            .unwrap_err();
    };
    let may_try = |address| admission.check_at(address, opened, same()).is_ok();
    for _ in 1..6 {
        refuse("");
        assert!(!may_try("a") && may_try("b"));
        admission.state.lock().places.get_mut("a").unwrap().when -= PAUSE;
        assert!(may_try("a"));
        turn("b").end(Ok(())).unwrap();
    }
    refuse(": LDAP: Invalid credentials");
    assert!(!may_try("b"));
}

#[test]
fn three_instances_are_asked_at_most_and_only_one_of_them_again() {
    let (admission, opened) = (Admission::default(), Instant::now() - 3 * PAUSE);
    let refuse = |address| {
        let text = format!("{REFUSAL_OF_PICODATA}app'");
        let error = Error::new(ErrorKind::Authentication, text).with_sqlstate("28P01");
        let turn = admission.turn(opened, Attempt::ALONE).at(address, 1);
        turn.end::<()>(Err(error)).unwrap_err();
    };
    // For each address, whether the trial comes first; `None` if it is not asked.
    let asked = |credentials| {
        ["a", "b", "trial"].map(|at| admission.is_doubted(credentials, at, Some("trial")).ok())
    };
    let age = || {
        let places = &mut admission.state.lock().places;
        places.values_mut().for_each(|one| one.when -= THIRD_PAUSE);
    };
    let only_trial = [Some(true), Some(true), Some(false)];
    refuse("trial");
    assert_eq!(asked(same()), [Some(false); 3]);
    refuse("a");
    assert_eq!(asked(same()), only_trial);
    assert_eq!(asked(Fingerprint::of("new")), [Some(false); 3]);
    age();
    assert_eq!(asked(same()), [None, Some(false), None]);
    refuse("b");
    age();
    assert_eq!(asked(same()), only_trial);
}
