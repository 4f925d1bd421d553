//! The name that the image of a container has now. This module has no IO.
//!
//! A runtime remembers the text from which a container was created. This text can be an id, and a name can move to another image
//! later. So the text counts only if it still leads to the container's image.

use std::collections::BTreeMap;

use topology::model::fact::{Container, Fact, Image};
use topology::model::image_name::image_name;
use topology::{FactKey, ImageId};

/// Number of digits that stand for an image without a name, as in `docker ps`.
const SHORT_ID_DIGITS: usize = 12;

/// Number of digits of a complete id.
const ID_DIGITS: usize = 64;

/// The facts of a runtime's containers and images. Each container has the current name of its image.
pub(crate) fn facts<'a>(
    containers: impl Iterator<Item = &'a Container>,
    images: impl Iterator<Item = &'a Image>,
) -> BTreeMap<FactKey, Fact> {
    let images: BTreeMap<&ImageId, &Image> = images.map(|image| (&image.id, image)).collect();
    let image_of = |container: &Container| images.get(container.image_id.as_ref()?).copied();
    let containers: Vec<_> =
        containers.map(|container| (container, valid_name(container, image_of(container)))).collect();
    // A container without a valid name joins the other containers of its image.
    let used: BTreeMap<&ImageId, &String> =
        containers.iter().filter_map(|(container, name)| container.image_id.as_ref().zip(name.as_ref())).collect();
    let named = |(container, name): &(&Container, Option<String>)| {
        let name = name.as_ref().or_else(|| used.get(container.image_id.as_ref()?).copied());
        let name = name.or_else(|| other_name(container, image_of(container)?));
        Fact::Container(Container {
            image: name.cloned().unwrap_or_else(|| short_id(container)),
            ..(*container).clone()
        })
    };
    let images = images.values().map(|image| Fact::Image((*image).clone()));
    containers.iter().map(named).chain(images).map(|fact| (fact.key(), fact)).collect()
}

/// Whether two texts are the same name of an image, such as `nginx` and `docker.io/library/nginx:latest`.
pub(crate) fn is_same_name(a: &str, b: &str) -> bool {
    repository(a) == repository(b) && tag(a) == tag(b)
}

/// The name from which the container was created, with its tag. `None` if it is an id, or if the image has lost this name.
fn valid_name(container: &Container, image: Option<&Image>) -> Option<String> {
    let name = &container.image;
    if name.contains('@') {
        return Some(name.clone()); // A digest never moves to another image.
    }
    // An incomplete list of tags does not show that the image has lost a name.
    let is_valid = match image.filter(|image| image.omitted.tags == 0) {
        Some(image) => image.tags.iter().any(|tag| is_same_name(tag, name)),
        None => !name.is_empty() && !is_id(container),
    };
    is_valid.then(|| format!("{}:{}", image_name(name), tag(name)))
}

/// One of the image's names. Prefers the repository from which the container was created.
fn other_name<'a>(container: &Container, image: &'a Image) -> Option<&'a String> {
    image.tags.iter().find(|tag| repository(tag) == repository(&container.image)).or(image.tags.first())
}

/// Whether the container was created from the id of its image, or from the beginning of this id.
fn is_id(container: &Container) -> bool {
    let digits = container.image.trim_start_matches("sha256:");
    let is_complete = digits.len() == ID_DIGITS && digits.bytes().all(|byte| byte.is_ascii_hexdigit());
    is_complete || container.image_id.as_ref().is_some_and(|id| id.as_str().starts_with(digits))
}

fn short_id(container: &Container) -> String {
    let id = container.image_id.as_ref().map_or(container.image.trim_start_matches("sha256:"), ImageId::as_str);
    id.chars().take(SHORT_ID_DIGITS).collect()
}

/// The name without tag, and without the prefixes that runtimes add to short names.
fn repository(name: &str) -> &str {
    let prefixes = ["index.docker.io/", "docker.io/", "library/", "localhost/"];
    prefixes.iter().fold(image_name(name), |name, prefix| name.strip_prefix(prefix).unwrap_or(name))
}

fn tag(name: &str) -> &str {
    name[image_name(name).len()..].strip_prefix(':').unwrap_or("latest")
}

#[cfg(test)]
mod tests {
    use topology::ContainerId;

    use super::*;

    const ID: &str = "2dcbbfe24415a15dd09bc64a7cb9fca789c33536e86f243b12fc3eebef75ee86";

    /// The image names of containers that were created from these texts. `tags` is `None` if the image is unknown.
    fn names(created_from: &[&str], tags: Option<&[&str]>) -> Vec<String> {
        let id = ImageId::new(ID).expect("an id");
        let container = |(number, text): (usize, &&str)| Container {
            image: (*text).to_owned(),
            image_id: Some(id.clone()),
            ..Container::new(ContainerId::new(&number.to_string()).expect("an id"))
        };
        let containers: Vec<Container> = created_from.iter().enumerate().map(container).collect();
        let tags = tags.map(|tags| tags.iter().map(|tag| (*tag).to_owned()).collect());
        let image = tags.map(|tags| Image { tags, size_bytes: 1, ..Image::new(id.clone()) });
        let name = |fact| if let Fact::Container(container) = fact { Some(container.image) } else { None };
        facts(containers.iter(), image.iter()).into_values().filter_map(name).collect()
    }

    #[test]
    fn a_container_has_the_name_that_its_image_has_now() {
        let full_id = format!("sha256:{ID}");
        let cases: [(&str, Option<&[&str]>, &str); 16] = [
            // created from, tags of the image, name
            ("web", Some(&["api:1", "web:latest"]), "web:latest"),
            ("nginx:1", Some(&["docker.io/library/nginx:1"]), "nginx:1"),
            ("docker.io/library/nginx", Some(&["nginx:latest"]), "docker.io/library/nginx:latest"),
            ("registry:5000/web", Some(&["registry:5000/web:latest"]), "registry:5000/web:latest"),
            ("web:1@sha256:00ff", Some(&[]), "web:1@sha256:00ff"),
            ("2dcb", Some(&["2dcb:latest"]), "2dcb:latest"),
            (&full_id, Some(&["web:1"]), "web:1"),
            (ID, Some(&["web:1"]), "web:1"),
            ("2dcb", Some(&["web:1"]), "web:1"),
            (&full_id, Some(&[]), "2dcbbfe24415"),
            ("web", Some(&[]), "2dcbbfe24415"),
            ("web", Some(&["base:1"]), "base:1"),
            ("web", Some(&["base:1", "web:old"]), "web:old"),
            ("web", None, "web:latest"),
            (&full_id, None, "2dcbbfe24415"),
            ("2dcb", None, "2dcbbfe24415"),
        ];
        for (created_from, tags, want) in cases {
            assert_eq!(names(&[created_from], tags), [want], "{created_from} with {tags:?}");
        }
    }

    #[test]
    fn a_container_that_was_created_from_an_id_joins_the_others_of_its_image() {
        assert_eq!(names(&["2dcb", "web"], Some(&["api:1", "web:latest"])), ["web:latest"; 2]);
        assert_eq!(names(&["2dcb", "web"], None), ["web:latest"; 2]);
    }
}
