//! Causes that several affected workloads share.

use super::*;

const SITES: [Service; 3] = [Service("a", "blog", 10), Service("a", "mail", 11), Service("a", "wiki", 12)];

#[test]
fn workloads_that_fail_together_are_one_problem_of_what_they_share() {
    // The number of failing sites, their opaque servers, their error, and the subjects.
    let cases = [
        (2, &[][..], "", "shop/blog shop/mail"),
        (3, &[], "", "a"),
        (1, &[ADMIN_AT, OUTSIDE_AT], "", "shop/blog"),
        (2, &[ADMIN_AT, OUTSIDE_AT], "", "shop/admin"),
        (2, &[], "ERROR Read-only file system", "the disk of a"),
    ];
    for (count, servers, error, want) in cases {
        let mut shop = Shop::new();
        for site in SITES {
            shop.add(site);
            shop.serve_outside(site, fast(8, 0));
            servers
                .iter()
                .for_each(|to| shop.open(site, Direction::Outgoing, &to.replace(".9:", &format!(".{}:", site.2))));
        }
        shop.pass(80);
        for site in SITES.into_iter().take(count) {
            shop.serve_outside(site, fast(8, 4));
            (0..3).for_each(|_| shop.write(site, error));
        }
        shop.pass(60);
        assert_eq!(Vec::from_iter(shop.problems().into_iter().map(|it| it.subject)).join(" "), want);
    }
}

#[test]
fn lost_packets_are_blamed_on_the_smallest_part_that_explains_all() {
    fn cut(shop: &mut Shop, edges: [(Service, &str); 2]) {
        shop.signals.clear();
        edges.into_iter().for_each(|(client, to)| shop.fail(client, [to; 2], Failure::TimedOut));
    }
    let cases: [(Incident, _); 3] = [
        (|shop| cut(shop, [(WEB, API_AT), (WORKER, DB_AT)]), "the network shop on a"),
        (|shop| cut(shop, [(API, PAYMENT_AT), (API, DB_AT)]), "shop/api"),
        (
            |shop| {
                shop.report_change(Holder::Host, ChangeDetail::RulesRemoved("Docker".to_owned()));
                shop.pass(120);
                cut(shop, [(API, PAYMENT_AT), (API, DB_AT)]);
            },
            "a",
        ),
    ];
    for (incident, want) in cases {
        let mut shop = busy_shop();
        incident(&mut shop);
        shop.pass(60);
        assert_eq!(shop.problem().subject, want);
    }
}
