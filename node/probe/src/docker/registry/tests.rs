//! The requests of the registry, their order, and the facts that result.

use super::*;
use crate::docker::convert::id;

const RETRY_MIN: Duration = Duration::from_secs(5);

fn container(name: &str, state: ContainerState) -> Container {
    Container { name: name.to_owned(), state, ..Container::new(id(name)) }
}

fn running(names: &[&str]) -> Vec<Container> {
    names.iter().map(|name| container(name, ContainerState::Running)).collect()
}

/// All requests that are ready now: ids of containers, or `image:ID`.
fn requests(registry: &mut ContainerRegistry, now: Instant) -> Vec<String> {
    let requests = std::iter::from_fn(|| registry.next_request(now));
    let show = |request| match request {
        InspectRequest::Container(id) => id.to_string(),
        InspectRequest::Image(id) => format!("image:{id}"),
    };
    requests.map(show).collect()
}

fn respond(registry: &mut ContainerRegistry, names: &[&str], now: Instant) {
    for name in names {
        let found = InspectOutcome::Found(container(name, ContainerState::Running));
        registry.container_responded(&id(name), found, now);
    }
}

fn list(registry: &mut ContainerRegistry, containers: Vec<Container>, scope: InspectScope) {
    let mark = registry.list_mark();
    registry.listed(mark, containers, scope);
}

#[test]
fn events_go_before_the_list_and_have_reserved_slots() {
    let mut registry = ContainerRegistry::new(RETRY_MIN, CONTAINERS_MAX);
    let now = Instant::now();
    let names: Vec<String> = (0..20).map(|n| format!("c{n:02}")).collect();
    list(&mut registry, running(&names.iter().map(String::as_str).collect::<Vec<_>>()), InspectScope::All);
    assert_eq!(
        requests(&mut registry, now),
        ["c00", "c01", "c02", "c03", "c04", "c05"],
        "the limit of background requests"
    );
    registry.apply(DockerEventAction::Inspect(id("c19")));
    registry.apply(DockerEventAction::Inspect(id("new1")));
    registry.apply(DockerEventAction::Inspect(id("new2")));
    assert_eq!(requests(&mut registry, now), ["c19", "new1"], "up to the limit");
    respond(&mut registry, &["c00"], now);
    assert_eq!(requests(&mut registry, now), ["new2"]);
    respond(&mut registry, &["c01", "c19", "new1", "new2"], now);
    assert_eq!(requests(&mut registry, now), ["c06", "c07"], "each once");
    assert!(!registry.is_settled());
}

#[test]
fn containers_that_do_not_respond_wait_longer_each_time() {
    let mut registry = ContainerRegistry::new(RETRY_MIN, CONTAINERS_MAX);
    let start = Instant::now();
    list(&mut registry, running(&["a", "b", "c"]), InspectScope::All);
    let mut now = start;
    for wait in [5, 10, 20, 40, 60, 60] {
        let asked = requests(&mut registry, now);
        assert_eq!(asked, if wait == 5 { vec!["a", "b", "c"] } else { vec!["a"] });
        for name in asked {
            registry.container_responded(&id(&name), InspectOutcome::Failed, now);
        }
        respond(&mut registry, &["b"], now); // a response without a request does no harm
        for name in ["b", "c"] {
            registry.apply(DockerEventAction::Remove(id(name)));
        }
        assert_eq!(registry.problem(), MissingContainers { silent: 1, ..MissingContainers::default() });
        assert_eq!(registry.due_at(), Some(now + Duration::from_secs(wait)));
        now += Duration::from_secs(wait);
    }
    registry.apply(DockerEventAction::Inspect(id("a")));
    assert_eq!(requests(&mut registry, now), ["a"], "an event does not wait");
    registry.apply(DockerEventAction::Inspect(id("a")));
    registry.container_responded(&id("a"), InspectOutcome::Failed, now);
    assert_eq!(requests(&mut registry, now), ["a"], "nor one that arrived during a request that failed");
    respond(&mut registry, &["a"], now);
    assert_eq!((registry.problem(), registry.due_at()), (MissingContainers::default(), None));
    assert!(registry.is_settled());
}

#[test]
fn at_most_two_retries_run_at_a_time() {
    let mut registry = ContainerRegistry::new(RETRY_MIN, CONTAINERS_MAX);
    let now = Instant::now();
    list(&mut registry, running(&["a", "b", "c"]), InspectScope::All);
    for name in requests(&mut registry, now) {
        registry.container_responded(&id(&name), InspectOutcome::Failed, now);
    }
    let later = now + RETRY_MIN;
    assert_eq!(requests(&mut registry, later), ["a", "b"]);
    assert_eq!(registry.due_at(), None, "no slot for a third retry");
    respond(&mut registry, &["a"], later);
    assert_eq!(requests(&mut registry, later), ["c"]);
}

#[test]
fn a_due_retry_waits_for_a_free_slot_without_waking_up() {
    let mut registry = ContainerRegistry::new(RETRY_MIN, CONTAINERS_MAX);
    let now = Instant::now();
    list(&mut registry, running(&["late"]), InspectScope::All);
    assert_eq!(requests(&mut registry, now), ["late"]);
    registry.container_responded(&id("late"), InspectOutcome::Failed, now);
    let names: Vec<String> = (0..REQUESTS_MAX).map(|n| format!("c{n}")).collect();
    names.iter().for_each(|name| registry.apply(DockerEventAction::Inspect(id(name))));
    assert_eq!(requests(&mut registry, now), names, "all slots are in use");
    let later = now + RETRY_MIN;
    assert_eq!(requests(&mut registry, later), [""; 0]);
    assert_eq!(registry.due_at(), None, "only a response frees a slot");
    respond(&mut registry, &["c0"], later);
    assert_eq!((registry.due_at(), requests(&mut registry, later)), (Some(later), vec!["late".to_owned()]));
}

#[test]
fn a_rest_delays_the_list_but_no_event() {
    let mut registry = ContainerRegistry::new(RETRY_MIN, CONTAINERS_MAX);
    let now = Instant::now();
    list(&mut registry, running(&["late"]), InspectScope::All);
    assert_eq!(requests(&mut registry, now), ["late"]);
    registry.container_responded(&id("late"), InspectOutcome::Failed, now);
    let end = now + RETRY_MIN * 2;
    registry.rest(end);
    assert_eq!(registry.due_at(), Some(end), "the retry is due earlier, but waits for the end of the rest");
    list(&mut registry, running(&["late", "a", "b"]), InspectScope::All);
    registry.apply(DockerEventAction::Inspect(id("b")));
    assert_eq!((requests(&mut registry, now), registry.due_at()), (vec!["b".to_owned()], Some(end)));
    assert!(registry.is_resting(now) && !registry.is_resting(end));
    assert_eq!(requests(&mut registry, end), ["a", "late"]);
    assert_eq!(registry.due_at(), None);
}

#[test]
fn a_late_response_does_not_bring_a_removed_container_back() {
    let mut registry = ContainerRegistry::new(RETRY_MIN, CONTAINERS_MAX);
    let now = Instant::now();
    for _ in 0..3 * REQUESTS_MAX {
        registry.apply(DockerEventAction::Inspect(id("a")));
        assert_eq!(requests(&mut registry, now), ["a"]);
        registry.apply(DockerEventAction::Remove(id("a")));
        respond(&mut registry, &["a"], now);
    }
    assert!(registry.is_settled() && registry.take_facts().is_empty());
}

#[test]
fn a_list_removes_missing_containers_unless_an_event_named_them_since() {
    let mut registry = ContainerRegistry::new(RETRY_MIN, CONTAINERS_MAX);
    let now = Instant::now();
    list(&mut registry, running(&["a", "b"]), InspectScope::All);
    respond(&mut registry, &["a", "b"], now);
    let mark = registry.list_mark();
    registry.apply(DockerEventAction::Inspect(id("c")));
    registry.listed(mark, running(&["a"]), InspectScope::NewAndChanged);
    let _ = requests(&mut registry, now);
    respond(&mut registry, &["c"], now);
    let facts = registry.take_facts();
    let keys: Vec<String> = facts.keys().map(ToString::to_string).collect();
    assert_eq!(keys, ["container/a", "container/c"]);
}

#[test]
fn after_a_later_list_only_changed_containers_are_inspected() {
    let mut registry = ContainerRegistry::new(RETRY_MIN, CONTAINERS_MAX);
    let now = Instant::now();
    list(&mut registry, running(&["a", "b"]), InspectScope::All);
    let _ = requests(&mut registry, now);
    respond(&mut registry, &["a", "b"], now);
    assert!(registry.is_changed() && registry.take_facts().len() == 2);
    list(
        &mut registry,
        vec![container("a", ContainerState::Exited(1)), container("b", ContainerState::Running)],
        InspectScope::NewAndChanged,
    );
    assert_eq!(requests(&mut registry, now), ["a"]);
    respond(&mut registry, &["a"], now);
    assert!(!registry.is_changed(), "the response equals what was known");
}

#[test]
fn running_containers_are_kept_when_there_are_too_many() {
    let mut registry = ContainerRegistry::new(RETRY_MIN, CONTAINERS_MAX);
    let exited = (0..CONTAINERS_MAX).map(|n| container(&format!("x{n}"), ContainerState::Exited(0)));
    list(&mut registry, exited.chain(running(&["a", "b"])).collect(), InspectScope::All);
    assert_eq!(registry.problem(), MissingContainers { unshown: 2, ..MissingContainers::default() });
    assert!(registry.is_running(&id("a")) && registry.is_running(&id("b")));
    registry.apply(DockerEventAction::Inspect(id("one-more")));
    assert_eq!(registry.problem().unshown, 3);
    assert_eq!(registry.take_facts().len(), CONTAINERS_MAX);
}

#[test]
fn images_come_and_go_with_their_containers() {
    let mut registry = ContainerRegistry::new(RETRY_MIN, CONTAINERS_MAX);
    let now = Instant::now();
    let image_id = |text: &str| ImageId::new(text).expect("an id");
    let image = |tag: &str| Image { tags: vec![tag.to_owned()], size_bytes: 1, ..Image::new(image_id("i1")) };
    let made = Container { image_id: Some(image_id("i1")), ..container("a", ContainerState::Running) };
    list(&mut registry, vec![made.clone()], InspectScope::All);
    assert_eq!(requests(&mut registry, now), ["image:i1", "a"]);
    registry.image_responded(&image_id("i1"), InspectOutcome::Found(image("t:1")));
    registry.container_responded(&id("a"), InspectOutcome::Found(made), now);
    assert_eq!(registry.take_facts().len(), 2);

    let named = |name: &str| DockerEventAction::Images { id: None, names: vec![name.to_owned()] };
    registry.apply(named("other:1"));
    assert!(registry.is_settled());
    registry.apply(named("t:1"));
    assert_eq!(requests(&mut registry, now), ["image:i1"]);
    registry.image_responded(&image_id("i1"), InspectOutcome::Gone);
    let facts = registry.take_facts();
    let nameless = Image { tags: Vec::new(), ..image("") };
    assert_eq!(facts.get(&FactKey::Image(image_id("i1"))), Some(&Fact::Image(nameless)));

    registry.apply(DockerEventAction::Remove(id("a")));
    assert!(registry.is_changed() && registry.take_facts().is_empty());
}

#[test]
fn each_container_has_its_first_process_if_it_is_known() {
    use ContainerState::{Exited, Paused, Restarting, Running};
    let mut registry = ContainerRegistry::new(RETRY_MIN, CONTAINERS_MAX);
    let listed =
        [("run", Running), ("pause", Paused), ("restart", Restarting), ("exit", Exited(0)), ("known", Running)];
    list(&mut registry, listed.map(|(name, state)| container(name, state)).to_vec(), InspectScope::All);
    let now = Instant::now();
    assert_eq!(requests(&mut registry, now).len(), listed.len());
    let found = Container { init_pid: Some(7), ..container("known", Running) };
    registry.container_responded(&id("known"), InspectOutcome::Found(found), now);
    let want = [
        ("exit", ContainerInit::Stopped),
        ("known", ContainerInit::Pid(7)),
        ("pause", ContainerInit::Unknown),
        ("restart", ContainerInit::Stopped),
        ("run", ContainerInit::Unknown),
    ];
    assert_eq!(registry.inits(), want.map(|(name, init)| (id(name), init)).into());
}

#[test]
fn an_image_that_the_daemon_refuses_is_asked_for_again_only_after_a_while() {
    let mut registry = ContainerRegistry::new(RETRY_MIN, CONTAINERS_MAX);
    let now = Instant::now();
    let image = ImageId::new("i1").expect("an id");
    let made = || vec![Container { image_id: Some(image.clone()), ..container("a", ContainerState::Exited(0)) }];
    list(&mut registry, made(), InspectScope::All);
    assert_eq!(requests(&mut registry, now), ["image:i1", "a"]);
    registry.image_responded(&image, InspectOutcome::Refused);
    assert!(registry.problem().images_refused);
    registry.container_responded(&id("a"), InspectOutcome::Found(made().remove(0)), now);
    list(&mut registry, made(), InspectScope::NewAndChanged);
    assert_eq!(requests(&mut registry, now), [""; 0]);
    registry.retry_refused();
    list(&mut registry, made(), InspectScope::NewAndChanged);
    assert_eq!(requests(&mut registry, now), ["image:i1"]);
    let tags = vec!["t:1".to_owned()];
    let found = Image { tags, size_bytes: 1, ..Image::new(image.clone()) };
    registry.image_responded(&image, InspectOutcome::Found(found));
    assert!(!registry.problem().images_refused);
    list(&mut registry, Vec::new(), InspectScope::NewAndChanged);
    assert!(registry.take_facts().is_empty());
}

#[test]
fn an_image_that_loses_its_name_without_an_event_is_inspected_again() {
    let mut registry = ContainerRegistry::new(RETRY_MIN, CONTAINERS_MAX);
    let now = Instant::now();
    let image = ImageId::new("i1").expect("an id");
    let made = |name: &str| Container {
        image: name.to_owned(),
        image_id: Some(image.clone()),
        ..container("a", ContainerState::Running)
    };
    let named = Image { tags: vec!["web:1".to_owned()], size_bytes: 1, ..Image::new(image.clone()) };
    list(&mut registry, vec![made("web:1")], InspectScope::All);
    assert_eq!(requests(&mut registry, now), ["image:i1", "a"]);
    registry.image_responded(&image, InspectOutcome::Found(named));
    registry.container_responded(&id("a"), InspectOutcome::Found(made("web:1")), now);
    list(&mut registry, vec![made("web:1")], InspectScope::NewAndChanged);
    assert!(registry.is_settled(), "nothing has changed");

    registry.forget_requests();
    list(&mut registry, vec![made("web:1")], InspectScope::NewAndChanged);
    assert_eq!(requests(&mut registry, now), ["image:i1"], "after a new connection");
    list(&mut registry, vec![made("sha256:i1")], InspectScope::NewAndChanged);
    let named = Image { tags: vec!["web:1".to_owned()], size_bytes: 1, ..Image::new(image.clone()) };
    registry.image_responded(&image, InspectOutcome::Found(named));
    list(&mut registry, vec![made("sha256:i1")], InspectScope::NewAndChanged);
    assert_eq!(requests(&mut registry, now), ["image:i1"], "after a list has shown the id");
    registry.image_responded(&image, InspectOutcome::Gone);
    assert_eq!(registry.take_facts()[&FactKey::Container(id("a"))], Fact::Container(made("i1")));
}

#[test]
fn a_container_that_is_removed_at_its_exit_shows_this_exit_for_a_moment() {
    let mut registry = ContainerRegistry::new(RETRY_MIN, CONTAINERS_MAX);
    let now = Instant::now();
    list(&mut registry, running(&["job"]), InspectScope::All);
    registry.take_run_event(&id("job"), Timestamp(2), RunEvent::Died(3), now);
    registry.apply(DockerEventAction::Remove(id("job")));
    // A busy daemon can take seconds for the removal.
    let now = now + 5 * EXIT_KEPT;
    registry.forget_removed(now);
    let facts: Vec<Fact> = registry.take_facts().into_values().collect();
    assert!(
        matches!(&facts[..], [Fact::Container(container)] if container.name == "job" && container.last_exit.is_some()),
        "{facts:?}"
    );
    registry.note_published(now);
    registry.forget_removed(now + EXIT_KEPT);
    assert!(registry.is_changed() && registry.take_facts().is_empty());
}
